"""HTTP requests for the commands, which convert the errors of `Client` into `CommandError`."""

from __future__ import annotations

import shlex
import sys
from collections.abc import Callable, Generator, Iterable, Mapping
from contextlib import contextmanager, nullcontext
from typing import TYPE_CHECKING, Any, Final, TypeVar

from cluster.util.errors import ExitStatus
from cluster.util.input_limits import parse_json
from masterless.cli.argument_types import address_to_type
from masterless.cli.errors import (
    EXIT_FAILURE,
    EXIT_OK,
    EXIT_UNREACHABLE,
    EXIT_UNVERIFIED,
    EXIT_USAGE,
    CommandError,
    CommandErrorKind,
    NoAnswerError,
    NotANodeError,
    OverloadError,
    exit_on_error,
    with_address_errors,
)
from masterless.cli.output import warn
from masterless.cli.routes import add_route_diagnosis, tunnel_advice
from tui.terminal import is_ansi_terminal

if TYPE_CHECKING:
    from cluster.client.errors import ClientError
    from cluster.client.protocol import TransportError
    from cluster.client.sync_client import Client
    from cluster.observe.sources.polled import PollResult
    from cluster.observe.view.model import ClusterView
    from cluster.values.members import NodeId
    from cluster.values.observer.request_failures import RequestFailure
    from masterless.cli.cluster_queries import FailureHistory, RequestSender, ViewAndTime

StatusHeadersBody = tuple[int, dict[str, str], bytes]
HistoryAndTime = tuple["FailureHistory", int]

UNSUPPORTED_SYSTEM_MESSAGE: Final = (
    "this command does not support {}:// addresses. Only inspect, status, members, ring and "
    "record support external systems."
)
REQUEST_TIMEOUT_S: Final = 5.0
"""Request timeout in seconds for the node that the user specified."""
SHORT_TIMEOUT_S: Final = 1.0
RETRY_TIMEOUT_S: Final = 3.0
"""Timeout in seconds for the retry after a node has failed to respond within the short timeout."""
FAILOVER_ADDRESSES_MAX: Final = 16
"""Maximum number of node addresses that a `--watch` command tries before it reports a failure."""
_QUORUM_ERRORS: Final = ("no quorum", "quorum not reached", "no master")
"""Error codes that mean that the node can't reach enough of its peers."""
_ERROR_KIND_OF_FAILURE: Final[dict[str, CommandErrorKind]] = {
    "refused": "connection-refused",
    "timeout": "hangs",
}
_announced: Final[list[str]] = []
"""The address for which a "still waiting" notice is already scheduled, if any."""


@contextmanager
def connect(
    address: str, timeout_s: float = REQUEST_TIMEOUT_S, *, reports_progress: bool = False
) -> Generator[Client]:
    """Yield a client for one node. The client doesn't retry, and its errors are raised as
    `CommandError`. A slow block prints a notice in a terminal, unless it `reports_progress` itself.
    """
    if "://" in address:
        raise CommandError(
            UNSUPPORTED_SYSTEM_MESSAGE.format(address.partition("://")[0]), EXIT_USAGE
        )
    from cluster.client.errors import ClientError
    from cluster.client.sync_client import Client
    from cluster.runtime.http_api.http_client import is_tls_enabled, read_env_token
    from cluster.util.text_files import SecretError

    with exit_on_error(EXIT_USAGE, SecretError, ValueError):
        token = read_env_token()
        client = Client(address, token=token, tls=is_tls_enabled(), timeout=timeout_s, retry_for=0)
    needs_notice = timeout_s > SHORT_TIMEOUT_S and not reports_progress
    interactive = needs_notice and is_ansi_terminal(sys.stderr)
    try:
        with client, print_notice_if_slow(address) if interactive else nullcontext():
            yield client
    except ClientError as error:
        failure = to_command_error(address, error, has_token=bool(token))
        is_unknown = failure.kind == "outcome-unknown"  # That matters more than the reason.
        raise (failure if is_unknown else add_route_diagnosis(failure)) from None


def send_request(
    address: str,
    method: str,
    path: str,
    body: bytes = b"",
    headers: dict[str, str] | None = None,
    *,
    ok_statuses: tuple[int, ...] = (200,),
    timeout_s: float = REQUEST_TIMEOUT_S,
) -> StatusHeadersBody:
    """Send one HTTP request to a node. Raises `CommandError` unless the response status is listed
    in `ok_statuses`.
    """
    with connect(address, timeout_s) as client:
        return client.request(method, path, body, headers, accept=ok_statuses)


def to_command_error(address: str, error: ClientError, *, has_token: bool) -> CommandError:
    """Convert a client error into a `CommandError` with a message, an exit status and the cause."""
    from cluster.client.errors import OutcomeUnknownError
    from cluster.client.network.failure_causes import failure_of_client_error

    failure = failure_of_client_error(address, error)
    result = _describe_client_error(address, error, failure, has_token=has_token)
    result.failure = failure
    if isinstance(error, OutcomeUnknownError) and not isinstance(result, NotANodeError):
        result.code, result.kind = EXIT_UNVERIFIED, "outcome-unknown"
    return result


def _describe_client_error(
    address: str, error: ClientError, failure: RequestFailure, *, has_token: bool
) -> CommandError:
    from cluster.client.errors import OutcomeUnknownError
    from cluster.client.failure_table import direct_step
    from cluster.client.protocol import TransportError

    if failure.kind == "gossip-port":
        return CommandError(str(error), EXIT_UNREACHABLE, "gossip-port")
    if isinstance(error.__cause__, TransportError):
        return _no_response_error(
            address, error.__cause__, outcome_unknown=isinstance(error, OutcomeUnknownError)
        )
    if error.kind == "protocol":
        return NotANodeError(address, error.status)
    if error.kind == "unavailable" and not error.code:  # The response is a proxy's own.
        return CommandError(f"{error}. {direct_step(failure)}", EXIT_UNREACHABLE)
    message = f"request to {address} failed ({error.code}): {error.detail}"
    if failure.kind == "token-rejected":  # A wrong token has the code "no token" too.
        message = f"request to {address} failed: {error.detail}"
    if failure.kind == "overloaded":
        return OverloadError(f"{message.rstrip('.')}. {direct_step(failure)}")
    # If the request had no token, the node's own message already says how to set one.
    if failure.kind in ("token-rejected", "token-scope") and has_token:
        message = f"{message.rstrip('.')}. {direct_step(failure)}"
    if error.code in _QUORUM_ERRORS:
        from tui.keymap import PROGRAM

        at = shlex.quote(address_to_type(address))
        advice = f"Run `{PROGRAM} status {at}` to see which nodes are unreachable or failing."
        message = f"{message.rstrip('.')}. {advice}"
    return CommandError(message, EXIT_USAGE if error.status < 500 else EXIT_FAILURE, "rejected")


def _no_response_error(
    address: str, error: TransportError, *, outcome_unknown: bool
) -> NoAnswerError:
    """Build the error for a request that got no response. If `outcome_unknown` is true, the request might
    still be applied.
    """
    from ssl import SSLCertVerificationError

    from cluster.client.failure_table import describe_failure, direct_step, might_need_route
    from cluster.runtime.http_api.http_client import api_failure

    failure = error.failure
    if outcome_unknown:
        message = f"no response from {address} ({error.reason}). The request was sent and might still take effect."
        return NoAnswerError(message, api_failure(failure))
    kind = _ERROR_KIND_OF_FAILURE.get(failure.kind, "no-answer")
    if isinstance(error.cause, SSLCertVerificationError):
        kind = "tls"
    problem = f"request to {address} failed" if error.sent else f"cannot connect to {address}"
    message = f"{problem}: {describe_failure(failure)}. {direct_step(failure)}".rstrip(". ")
    hint = tunnel_advice("unreachable", address) if might_need_route(failure) else ""
    return NoAnswerError(f"{message}{hint}.", api_failure(failure), kind)


def send_command(
    address: str, method: str, path: str, command: object = None, *, result_field: str = "done"
) -> Any:
    """Send a command to a node, and return one field of the JSON response. `result_field` is the name of
    that field.
    """
    return send_json_command(address, method, path, command, required_field=result_field)[
        result_field
    ]


def send_json_command(
    address: str, method: str, path: str, command: object, *, required_field: str
) -> dict[str, Any]:
    """Send a command to a node, and return the JSON response.

    A missing field raises `NotANodeError`, because an unrelated server might also respond with
    status 200.
    """
    import json

    body = send_request(
        address, method, path, b"" if command is None else json.dumps(command).encode()
    )[2]
    try:
        response = parse_json(body)
    except ValueError:
        raise NotANodeError(address) from None
    if not isinstance(response, dict) or required_field not in response:
        raise NotANodeError(address)
    return response


def require_reachable_addresses(address: str) -> tuple[str, ...]:
    """Check that the cluster is reachable, and raise `CommandError` if it isn't.

    Returns the addresses of the reachable nodes for an external system, and an empty tuple for a
    masterless cluster.
    """
    with print_notice_if_slow(address):
        if "://" not in address:
            if not _is_masterless_response(send_request(address, "GET", "/healthz")[2]):
                raise NotANodeError(address)
            from masterless.cli.cluster_queries import fetch_peer_addresses

            # Fail early if the access token is rejected, or the node is too old.
            fetch_peer_addresses(make_request_sender(address), address)
            return ()
        view, _ = query_external_view(address, wait_if_transient=False)
    return tuple(node.window for node in view.nodes.values() if node.connected and node.window)


def _is_masterless_response(body: bytes) -> bool:
    """Return whether a `/healthz` response body came from a masterless node rather than from
    another server.
    """

    try:
        document = parse_json(body)
    except ValueError:
        return False
    return isinstance(document, dict) and "name" in document and "epoch" in document


@contextmanager
def print_notice_if_slow(address: str) -> Generator[Callable[[], None]]:
    """Print a notice on standard error if the enclosed block waits more than a second for the
    cluster.

    Nested uses print only one notice. Call the yielded function once the cluster has responded. The
    notice then says that a possible problem is being rechecked.
    """
    from threading import Timer

    if _announced:
        yield lambda: None
        return
    display_address = address
    if "://" in address:
        from cluster.observe.polling.registry import without_secrets

        display_address = without_secrets(address)
    message = [f"no response from {display_address} after {SHORT_TIMEOUT_S:g} s; still waiting"]
    timer = Timer(SHORT_TIMEOUT_S, lambda: warn(message[0]))
    timer.daemon = True
    timer.start()
    _announced.append(address)
    try:
        yield lambda: message.insert(0, "found a possible problem; rechecking for a few seconds")
    finally:
        _announced.clear()
        timer.cancel()


def cluster_view(address: str) -> ViewAndTime:
    """Fetch a snapshot from every node, and return the cluster view and the current time."""
    if "://" in address:
        return query_external_view(address)
    from cluster.observe.sources.own_clusters import with_launcher
    from masterless.cli.cluster_queries import fetch_cluster_view

    view, now = fetch_cluster_view(
        make_request_sender(address), address, CommandError, retry_request
    )
    if not view.nodes:
        raise NotANodeError(address)
    return with_launcher(view), now


def warn_about_failures(failures: Mapping[NodeId, RequestFailure]) -> None:
    """Print the cause and the advice for each member that a command couldn't read."""
    from cluster.client.failure_table import explain_member_failure

    for name, failure in failures.items():
        warn(f"warning: cannot read {name}: {explain_member_failure(name, failure)}")


def warn_about_unread_members(view: ClusterView, now: int) -> None:
    """Print a warning for each running member that is missing from the result of `cluster_view`."""
    from cluster.observe.state.nodes.agreement import member_agreement
    from cluster.observe.state.nodes.request_failures import member_failures

    warn_about_failures(member_failures(view, member_agreement(view, now)))


def query_external_view(address: str, *, wait_if_transient: bool = True) -> ViewAndTime:
    """Poll an external system, and return the cluster view and the time of the poll.

    If `wait_if_transient` is true, keep polling for a few seconds while a problem might be transient.
    """
    from cluster.observe.polling.registry import EngineError
    from cluster.observe.sources.polled import SETTLED_S, read_cluster
    from cluster.runtime.process import run

    with exit_on_error(EXIT_USAGE, EngineError):
        quiet = nullcontext(lambda: None)
        with (
            print_notice_if_slow(address) if is_ansi_terminal(sys.stderr) else quiet as on_response
        ):
            result = run(
                read_cluster(address, SETTLED_S if wait_if_transient else 0.0, on_response)
            )
    _raise_if_no_nodes(address, result)
    return result.view, result.at


def _raise_if_no_nodes(address: str, result: PollResult) -> None:
    """Raise CommandError if no node of an external system could be read."""
    from cluster.observe.polling.registry import without_secrets

    if result.view.nodes:
        return
    kinds: dict[str, CommandErrorKind] = {"refused": "connection-refused", "timeout": "hangs"}
    kind = kinds.get(result.failure.kind) if result.failure is not None else None
    message = result.error or f"no node responded at {without_secrets(address)}"
    if result.failure is not None and result.failure.kind == "bad-option":
        raise CommandError(message, EXIT_USAGE)
    by_address = {
        at: CommandError(error.detail, EXIT_UNREACHABLE, kinds.get(error.kind))
        for at, error in result.by_address
    }
    failure = with_address_errors(CommandError(message, EXIT_UNREACHABLE, kind), by_address)
    if result.failure is not None:
        failure.args = (f"{failure}{tunnel_advice(result.failure.kind, without_secrets(address))}",)
    raise add_route_diagnosis(failure)


async def watch_external_cluster(
    address: str, on_view: Callable[[ClusterView, int], None]
) -> ExitStatus:
    """Poll an external system until Ctrl-C, and call `on_view` with the view and the time of each
    poll.
    """
    from contextlib import aclosing

    from cluster.observe.polling.registry import EngineError
    from cluster.observe.sources.polled import watch_cluster

    with exit_on_error(EXIT_USAGE, EngineError):
        async with aclosing(watch_cluster(address)) as results:
            async for result in results:
                _raise_if_no_nodes(address, result)
                on_view(result.view, result.at)
        return EXIT_OK


def query_failure_history(address: str) -> HistoryAndTime:
    """Fetch the incident history of every node, and return it with the current time."""
    from cluster.runtime.clock import now
    from masterless.cli.cluster_queries import fetch_failure_history

    result = fetch_failure_history(make_request_sender(address), address, CommandError)
    if result is None:
        raise NotANodeError(address)
    warn_about_failures(result.failures)
    return result, now()


QueryResult = TypeVar("QueryResult")


class FailoverAddresses:
    """Tracks the addresses of a cluster, so that a `--watch` command can fail over when a node
    stops responding.
    """

    def __init__(self, first_address: str) -> None:
        self._addresses = [first_address]

    def add(self, addresses: Iterable[str]) -> None:
        """Add node addresses to the list of failover candidates."""
        known = dict.fromkeys([*self._addresses, *filter(None, addresses)])
        self._addresses = [*known][:FAILOVER_ADDRESSES_MAX]

    def query_with_failover(
        self, query: Callable[[str], QueryResult]
    ) -> QueryResult | CommandError:
        """Call `query` with each address until a node responds, and return its result.

        The address that responded is tried first next time. If no node responds, an error with the
        result of each address is returned.
        """
        errors: dict[str, CommandError] = {}
        for address in self._addresses:
            try:
                result = query(address)
            except CommandError as error:
                if not error.is_node_unavailable:
                    raise
                errors[address] = error
                continue
            self._addresses.remove(address)
            self._addresses.insert(0, address)
            return result
        return with_address_errors(errors[self._addresses[0]], errors)


def retry_request(address: str, *request: Any) -> StatusHeadersBody:
    """Retry a request with a longer timeout, in case the node's machine is only overloaded."""
    return send_request(address, *request, timeout_s=RETRY_TIMEOUT_S)


def make_request_sender(address: str) -> RequestSender:
    """Return a request function that uses a long timeout for `address` and a short timeout for all
    other nodes.
    """

    def send(at: str, *request: Any) -> StatusHeadersBody:
        return send_request(
            at, *request, timeout_s=REQUEST_TIMEOUT_S if at == address else SHORT_TIMEOUT_S
        )

    return send
