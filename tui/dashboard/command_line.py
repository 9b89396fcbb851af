"""The dashboard's command line: its editor, history and completion, and the commands that it runs."""

from __future__ import annotations

from typing import TYPE_CHECKING, Final

from msgspec.structs import replace

from tui.dashboard.key_operations import READ_ONLY
from tui.dashboard.selection import open_screen
from tui.draw.themes import AppearanceOptions
from tui.keys import BY_ACTION
from tui.line_editor import LINE_MAX, LineEditor, TypedLine
from tui.names import Action
from tui.view.key_operation import shorten

if TYPE_CHECKING:
    from tui.dashboard.app import MasterlessApp
from tui.commands import (
    ExplainTerm,
    GetKey,
    InjectFault,
    InvalidCommandError,
    MarkMoment,
    ParsedCommand,
    PressKey,
    PutKey,
    SeekTo,
    SetFilter,
    SetSpeed,
    ShowKey,
    ShowNode,
    ShowRoom,
    completions,
    moment_before,
    parse_command,
)

TOO_LONG: Final = f"Nothing was sent, because the input exceeded {LINE_MAX} characters."
EMPTY_KEY: Final = "Nothing was written, because the key is empty."
EMPTY_VALUE: Final = 'Nothing was written. To write an empty value, use :put KEY "".'


class CommandLine:
    """The dashboard's input line for commands (`:`), filters (`/`), timeline marks (`m`) and writes
    (`w`).
    """

    def __init__(self, app: MasterlessApp) -> None:
        self._app = app
        self._editor = LineEditor(self._complete)
        self._mark_time: int | None = None
        """The time at which `m` was pressed, while the user types the mark's label."""
        self._last_notice = ""
        """The notice after the last command."""
        self._prompt = LineEditor(lambda _line: ())
        """The editor of `w`, which has its own history."""
        self._write_key = ""
        """The key that was entered after `w`, while its value is typed."""
        self._truncated = False
        """Whether input was dropped because the line is full."""

    @property
    def line(self) -> TypedLine | None:
        line = self._editor.line
        if self._prompt.line is not None:
            key = shorten(self._write_key)
            prompt = f"Value of {key}: " if key else "Key to write: "
            hint = f"enter {'writes' if key else 'asks for the value'}, esc cancels"
            line = replace(self._prompt.line, prompt=prompt, hint=hint)
        if line is not None and self._truncated:
            line = replace(line, hint=f"too long: at most {LINE_MAX} characters")
        return line

    @property
    def filter(self) -> str:
        """The active filter, including one that the user is still typing."""
        line = self.line
        return line.text if line is not None and line.kind == "/" else self._app.selection.filter

    def open(self, action: Action) -> None:
        """Open the input line for the shortcut that was pressed. For a filter, the line starts with
        the current filter text.
        """
        self._mark_time, self._truncated, self._write_key = None, False, ""
        if action == "write" and self._app.operations.store is None:
            self._app.say(READ_ONLY)
        elif action == "write":
            self._prompt.open(":")
        elif action == "command":
            self._editor.open(":")
        elif action == "mark":
            self._mark_time = self._app.displayed_scene().now
            self._editor.open(":", "mark ")  # verbatim
        else:
            self._editor.open("/", self._app.selection.filter)

    def key(self, key: str, character: str | None) -> None:
        self._note_overflow(character or "")
        if self._prompt.line is not None:
            if (answer := self._prompt.key(key, character)) is not None:
                self._answer_prompt(answer.text)
        else:
            self._edit_command(key, character)
        if self.line is None or len(self.line.text) < LINE_MAX:
            self._truncated = False

    def _note_overflow(self, text: str) -> None:
        if (line := self.line) is not None:
            self._truncated |= len(line.text) + sum(map(str.isprintable, text)) > LINE_MAX

    def _answer_prompt(self, text: str) -> None:
        key, self._write_key = self._write_key, ""
        if self._truncated:
            self._app.say(TOO_LONG)
        elif key and text:
            self._app.submit("put", key, text)
        elif key or not text.strip():
            self._app.say(EMPTY_VALUE if key else EMPTY_KEY)
        else:
            self._write_key = text.strip()
            self._prompt.open(":")

    def _edit_command(self, key: str, character: str | None) -> None:
        before = self.line
        entered = self._editor.key(key, character)
        if entered is not None and entered.kind == ":":
            self.run_command(entered.text)
        elif entered is not None:
            self._set_filter(entered.text.strip())
        elif self.line is None and before is not None and before.kind == "/":
            self._set_filter("")

    def paste(self, text: str) -> None:
        self._note_overflow(text)
        self._editor.paste(text)
        self._prompt.paste(text)

    def run_command(self, line: str) -> None:
        """Run a command, or show why it is invalid."""
        if not line.strip():
            return
        app = self._app
        acting = app.faults.busy or app.faults.awaits_confirmation
        if self._last_notice and not acting and app.displayed_scene().notice == self._last_notice:
            app.say("")  # The previous command's notice must not look like this command's result.
        try:
            if self._truncated:
                raise InvalidCommandError(TOO_LONG)
            self._execute(parse_command(line, app.displayed_scene().view))
        except InvalidCommandError as error:
            app.say(str(error))
        self._last_notice = app.displayed_scene().notice

    def _complete(self, line: str) -> tuple[str, ...]:
        own = self._app.faults.injector is not None
        return completions(line, self._app.displayed_scene().view, own=own)

    def _set_filter(self, text: str) -> None:
        self._app.selection = replace(self._app.selection, filter=text)

    def _execute(self, command: ParsedCommand) -> None:
        app = self._app
        match command:
            case PressKey(action):
                self._press(action)
            case InjectFault(order, nodes, amount):
                app.faults.do(order, app.view, *nodes, amount=amount)
            case ShowNode(node):
                app.selection = replace(open_screen(app.selection, "node"), selected=node)
            case ShowRoom(room):
                app.selection = replace(app.selection, screen="rooms", room=room, help=False)
            case ShowKey() | PutKey() | GetKey():
                self._use_key(command)
            case ExplainTerm(word):
                app.explain_term(word)
            case SeekTo(second):
                self._seek(second)
            case SetSpeed(times):
                app.say(self._set_speed(times))
            case SetFilter(text):
                self._set_filter(text)
            case MarkMoment(word):
                at = self._mark_time if self._mark_time is not None else app.displayed_scene().now
                app.say(app.playback.note(at, word))
            case AppearanceOptions():
                app.change_appearance(command)

    def _use_key(self, command: ShowKey | PutKey | GetKey) -> None:
        app = self._app
        if isinstance(command, PutKey):
            app.submit("put", command.key, command.value)
        elif isinstance(command, GetKey):
            app.submit("get", command.key)
        else:
            app.selection = open_screen(app.selection, "key")
            app.follow_key(command.key)

    def _seek(self, second: float) -> None:
        app = self._app
        now = app.live_time()
        if notice := app.playback.seek(
            moment_before(second, now, app.displayed_scene().zone_us), now
        ):
            app.say(notice)

    def _press(self, action: Action) -> None:
        """Run the action of a keyboard shortcut. If the shortcut belongs to the Messages tab,
        switch to that tab first.
        """
        app = self._app
        if BY_ACTION[action].screens[0] == "flow" and app.selection.screen != "flow":
            app.selection = replace(app.selection, screen="flow", help=False)
        app.do(action)

    def _set_speed(self, times: float) -> str:
        """Set the simulation speed if a live simulation is displayed. Otherwise, set the playback
        speed.
        """
        app = self._app
        if app.clockwork is not None and app.playback.following:
            return app.clockwork.turn(times)
        return app.playback.pace(times, app.live_time())
