"""Chooses the picture and the caption that explain a moment. The screens fit the choice into
their space, and paint it.

From an episode to a picture
----------------------------

1. The fold collects the messages and the copies of an incident in its episode (`cluster.observe.view.episodes`).
2. `stages` selects the incident, and lists its stages.
3. `stage_pictures` derives a `StagePicture` and its caption from the episode, for each stage.
4. `chapters` combines neighbouring stages, and keeps each chapter until its caption can have been read.
5. `chapter_story` takes one example from each stage of a chapter.
6. `pictured_story` chooses between that chapter and a traced request. `guided_story` reduces the
   result for the guided demo.

Other modules
-------------

- `caption` describes a moment that has no stage. `write_steps`, `fork_picture` and `stale_reads`
  explain one operation or key, and `followed` selects that key.
- `active_faults` keeps the picture of an injected fault in place of unrelated requests.
- `meaning` holds the statement of a mark or a caption as data.
- `ring_state`, `forecast` and `checks` decide what is said about the ring, the next events and the
  measured results.
- `lasting`, `background` and `expected` decide what is too brief or too ordinary to mention.
- `filtering`, `stage_selection` and `followed_process` apply the viewer's filter and selection.
- `time_of_day` formats a time in the viewer's zone.
- `path_pictures` names the pictures of the demo's path in a frame, so that the tests can find them.

Invariants
----------

- `fork_picture` alone decides whether a key's siblings can be drawn as a fork, and uses only records
  that were observed.
"""
