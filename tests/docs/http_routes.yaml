# The descriptions of the HTTP API. openapi.py combines them with the server's table of routes.
# A `schema` is the name of an entry in `schemas`. `errors` lists the codes that are specific to an operation.

parameters:
  key: {in: path, text: "The key, percent-encoded. It can contain slashes and can be up to 1,024 bytes long."}
  room: {in: path, name: name, text: "The room name. It consists of 1 to 64 letters, digits or the characters `-_.~`, and can't start with a period."}
  flow: {in: path, name: name, text: The name of the pipeline.}
  topic: {in: path, text: "The topic name, percent-encoded. It can be up to 128 characters long."}
  r: {in: query, type: quorum, text: "The number of replicas that must respond to the read (default: 2)."}
  pr: {in: query, type: quorum, text: "The number of responses that must come from the key's own replicas rather than from fallback nodes."}
  w: {in: query, type: quorum, text: "The number of replicas that must store the write on disk (default: 2)."}
  pw: {in: query, type: quorum, text: "The number of acknowledgements that must come from the key's own replicas rather than from fallback nodes."}
  here: {in: query, values: ["1", "full"], text: "Returns this node's local record as JSON without contacting other nodes. `1` truncates each value to 256 bytes. `full` returns whole values in base64, and typed values as JSON text. The status is 200 even if the node has no record. You can't combine this parameter with `r` or `pr`. `hints_for` lists the nodes to which this node still has to deliver the key. `arrivals` lists the key's last four writes and four repairs, and is null in `failover` and `majority`. `corrupt` is true if the record's checksum is wrong. Such a record has no siblings, and this request doesn't start its repair. For a typed value, `merged` has the `kind` and the start of the `value` that a read of this record returns, and a counter's `subtotals` by node. `discarded` lists the actor and the counter of each sibling that loses under last-write-wins. If a counter, a set or a map is the sibling of a tombstone, `updates_seen` is the version vector that its updates had seen."}
  prefix: {in: query, text: "The start of the keys to return, percent-encoded. The records of rooms match only a prefix that starts with `room/`."}
  partition: {in: query, text: "The partition at which the page starts, from `next` (default: 0)."}
  after: {in: query, text: "The key after which the page starts, from `next`."}
  type: {in: query, required: true, values: crdt, text: The CRDT type of the value.}
  act: {in: query, values: act, text: "The action to perform (default: `call`). For [a diverged room](../applications/rooms.md#resolve-a-diverged-room), `states` lists the states, and `resolve` continues with the state whose ID is the body."}
  behaviour: {in: query, text: "The room type, for `act=open` only. An existing room must have this type (default: `quiz` for a new room, and any type for an existing one)."}
  keep: {in: query, values: keep, text: "The durability of the room's state, for `act=open` only (default: `checkpoint`). With `memory`, a crash loses the state. With `heir`, the state survives a crash of the room. With `checkpoint`, it also survives the failure of the node."}
  again: {in: query, values: ["0", "1"], text: "The value 1 marks the message as idempotent, so the node retries it if the outcome is unknown."}
  kept: {in: query, values: ["0", "1"], text: "The value 1 makes the node send its retained messages before the new ones."}
  apart: {in: query, values: ["0", "1"], text: "The value 1 sends a separate network message for each subscriber, to demonstrate the cost of that approach. Such a message is not retained, and has the `number` 0."}
  since: {in: query, text: "The last fact that the client has received, in the form `EPOCH.SEQ`. The stream resumes after that fact."}
  ready: {in: query, values: ["1"], text: Makes the node return 503 while it is not ready to serve clients.}
  X-Masterless-Context: {in: header, text: "The causal context from an earlier read. The request replaces only the values that this context covers. Under `failover` and `majority`, it returns 412 if the key has been written since that read. An empty value or `gA==` states that the key had no value. The node rejects a context with more than 4,096 entries, or with a name of more than 128 characters."}
  X-Masterless-Replaceable: {in: header, values: [any, untyped], text: "Makes a `failover` or `majority` master apply the request even if its context is outdated. With `untyped`, a `PUT` returns 409 instead of replacing a CRDT value. The other architectures ignore this header."}
  X-Masterless-Trace: {in: header, values: ["0", "1"], text: "The value 1 requests a trace of the operation for the dashboard's Messages tab. A node traces up to 10 such requests per second. The value 0 excludes the operation from sampling."}
  X-Masterless-Write-Id: {in: header, text: "A unique identifier of up to 128 ASCII characters, without spaces. The cluster treats requests with the same identifier and content as attempts of one write."}
  X-Masterless-Repeat: {in: header, text: "The number of milliseconds since the first attempt. Send it with `X-Masterless-Write-Id` after an attempt whose outcome is unknown."}
  If-Match: {in: header, text: "Performs the request only if the key has one of the listed ETags. The value `*` matches any existing value."}
  If-None-Match: {in: header, text: "Performs the request only if the key has none of the listed ETags. The value `*` requires that the key doesn't exist."}
  Content-Encoding: {in: header, text: "The content coding of the body, such as `gzip`. The node stores the body unchanged and returns this header on reads. In a list of siblings, it appears as the `content-coding` parameter of the media type. A `POST` request can't have this header."}

headers:
  X-Masterless-Context: The causal context of the key. Send it with your next write to replace the values that you have read. It has at most 1,600 characters. If the entries of all siblings don't fit, a write replaces only some of them, and the next read and write replace more.
  X-Masterless-Proof: A JSON object with the `outcome`, the `replicas` that responded, and the number of those that own the key (`primaries`). If a key wasn't found, `out_of_reach` lists unreachable nodes that might have it. If a read finds equal siblings, `sibling_counts` has the number of siblings of each returned value.
  X-Masterless-Type: The CRDT type of the value. The header is absent for other values.
  ETag: The causal context in double quotes, for use in conditional requests. The 404 response for a deleted key also has an ETag.
  X-Masterless-Room-Node: The name of the node that runs the room.
  X-Masterless-Room-Token: The fencing token of the room, as a JSON object with `number`, `node` and `epoch`.

operations:
  GET /kv/KEY:
    id: readKey
    summary: Read a key.
    text: >-
      The node reads the key from a quorum of replicas. A CRDT value is returned as a JSON object with `type` and `value`.
      Equal siblings are returned once, and `X-Masterless-Proof` counts them. A deletion that is concurrent with a value is omitted.
    parameters: [key, r, pr, here, If-Match, If-None-Match, X-Masterless-Trace]
    responses:
      200:
        text: The key has one value. The body is the value, with the media type that it was written with.
        media: "*/*"
        headers: [X-Masterless-Context, X-Masterless-Proof, X-Masterless-Type, ETag]
      300:
        text: The key has several concurrent values (siblings).
        schema: Siblings
        headers: [X-Masterless-Context, X-Masterless-Proof, ETag]
      304: {text: "The key matches `If-None-Match`, so the response has no body.", headers: [ETag]}
    errors: [bad key, empty key, key too long, bad number, quorum fixed, quorum too large, absent, changed, no quorum, not known, no master, rejoining, wrong options, no answer]
  PUT /kv/KEY:
    id: writeKey
    summary: Write a key.
    text: >-
      The write replaces the values that its context covers. Without a context, the new value becomes a sibling of
      any existing values, except in `failover` and `majority`, where it replaces them. Conditional writes require the `majority` architecture.
    parameters: [key, w, pw, X-Masterless-Context, X-Masterless-Replaceable, If-Match, If-None-Match, Content-Encoding, X-Masterless-Trace, X-Masterless-Write-Id, X-Masterless-Repeat]
    body: {text: "The request body is the value, which can be up to 1 MiB. The node stores its `Content-Type` with it, and rejects `Content-Range`.", media: "*/*"}
    responses: &write_responses
      200: &written
        text: A quorum of replicas has stored the write.
        schema: WriteResult
        headers: [X-Masterless-Context, X-Masterless-Proof]
      201: {<<: *written, text: A quorum of replicas has stored the first write of a new key.}
    errors: [bad key, empty key, key too long, bad number, quorum fixed, quorum too large, reserved key, reserved type, does not fit, too many siblings, context too long, changed, no conditions, no quorum, quorum not reached, too many hints, no master, leaving, rejoining, wrong options, unknown]
  DELETE /kv/KEY:
    id: deleteKey
    summary: Delete a key.
    text: >-
      Without a context, the node reads the key and deletes the values that it finds. With a context, the request deletes the values that the context covers.
      An empty context deletes nothing. A request that has a write ID, but neither the context header nor a condition, returns 400 if the key has a value.
      Unless you send the context of a read, the node returns 503 if the key might exist on unreachable nodes or in a lost partition, even if a read would return 404.
    parameters: [key, w, pw, X-Masterless-Context, X-Masterless-Replaceable, If-Match, If-None-Match, X-Masterless-Trace, X-Masterless-Write-Id, X-Masterless-Repeat]
    responses:
      200: {<<: *written, text: "A quorum of replicas has stored the deletion. If `siblings` is not 0, the key still has a value."}
    errors: [bad key, empty key, key too long, bad number, quorum fixed, quorum too large, reserved key, changed, no conditions, no quorum, not known, quorum not reached, no master, leaving, rejoining, wrong options, unknown]
  POST /kv/KEY:
    id: updateKey
    summary: Update a CRDT value.
    text: >-
      Concurrent updates merge automatically, so the request needs no context. The cluster never retries an update on another replica,
      so after an unknown outcome a counter can be wrong by the amount of that update. The node reads the key before a removal, and returns 503
      if that read misses its quorum, even with `w=1`. It also reads a register before setting it. If that read fails, the register can have several values.
      A `PUT` with the context of a read replaces a CRDT value.
    parameters: [key, type, w, pw, If-Match, If-None-Match, X-Masterless-Trace, X-Masterless-Write-Id, X-Masterless-Repeat]
    body:
      text: 'The request body is a JSON object that describes the update, such as `{"add": 5}` for a counter.'
      schema: Update
    responses: *write_responses
    errors: [bad key, empty key, key too long, bad number, bad type, bad update, quorum fixed, quorum too large, reserved key, does not fit, changed, no conditions, quorum not reached, no quorum, not known, no master, leaving, rejoining, wrong options, unknown]
  GET /keys:
    id: readKeyPage
    summary: Get one page of this node's own records.
    text: The node reads about 64 KiB of records in hash order, so a page can be empty before the last page. To list a cluster's keys, use `kv list` or a Python client.
    parameters: [prefix, partition, after]
    responses:
      200: {text: "The body lists the records without their values, including those of deleted keys.", schema: KeyPage}
    errors: [bad number, key too long]
  GET /keys/coverage:
    id: readKeyCoverage
    summary: Get the evidence from which a client decides whether a list is complete.
    responses:
      200: {text: "The body describes the node's members, master and partitions.", schema: KeyCoverage}
  GET /rooms:
    id: listRooms
    summary: List the rooms in the cluster.
    text: The node collects the list from all live members. A room appears twice if it runs on two nodes.
    responses:
      200: {text: "The body lists the rooms, sorted by name.", schema: RoomList}
    errors: [no rooms]
  POST /rooms/NAME:
    id: sendToRoom
    summary: Open, call or close a room.
    text: The node forwards the request to the node that runs the room. A `call` waits for the room's reply, and a `cast` doesn't wait.
    parameters: [room, act, behaviour, keep, again, X-Masterless-Write-Id, X-Masterless-Repeat]
    body: {text: "The request body is the message, which can be up to 16 KiB. It must be empty for `act=close` and `act=states`.", media: "*/*", optional: true}
    responses:
      200:
        text: For a call, the body is the room's reply, and for `states` it is the list of states. For other actions, the room was already open or has been closed or resolved, and the body is a `RoomResult`.
        media: "*/*"
        headers: &room_headers [X-Masterless-Room-Node, X-Masterless-Room-Token]
      201: {text: The room was created., schema: RoomResult, headers: *room_headers}
      202: {text: The cast was accepted., schema: RoomResult, headers: *room_headers}
    errors: [bad room name, bad act, bad behaviour, bad keep, bad number, bad message, not understood, unknown behaviour, no such room, given up, diverged, not diverged, no such state, other behaviour, other keep, no rooms, context too long, too many siblings, message too long, room full, crashed, damaged, mailbox full, no home, no master, no quorum, no worker, not known, not started, overload, too many hints, too many rooms, leaving, rejoining, stopped, wrong options, unknown]
  DELETE /rooms/NAME:
    id: closeRoom
    summary: Close a room and delete its state.
    text: >-
      If a repeat returns 404, the room is already closed, unless the error names unreachable nodes.
      If the room has been opened again in the meantime, a repeat returns 504 and leaves it open.
    parameters: [room, X-Masterless-Write-Id, X-Masterless-Repeat]
    responses:
      200: {text: The room was closed., schema: RoomResult, headers: *room_headers}
    errors: [bad room name, bad message, no such room, unknown behaviour, given up, diverged, no rooms, context too long, too many siblings, crashed, damaged, mailbox full, no home, no master, no quorum, no worker, not known, not started, overload, too many hints, too many rooms, leaving, rejoining, stopped, wrong options, unknown]
  GET /rooms/NAME/feed:
    id: subscribeToRoom
    summary: Subscribe to the events that a room publishes.
    text: You can subscribe before the room is open. The subscription continues when the room moves to another node.
    parameters: [room, kept]
    responses:
      101: {text: The connection is now a WebSocket. Each text frame contains one event.}
      200: {text: The body is an endless stream with one JSON event per line., media: application/x-ndjson, schema: RoomEvent}
    errors: [bad room name, bad number, too many listeners]
  GET /topics/TOPIC:
    id: subscribe
    summary: Subscribe to a topic.
    text: >-
      If the subscriber reads too slowly, the node drops the oldest messages and sends an object with the `missed` count. It also reports messages of any topic that were evicted before they arrived.
      A hung node looks like a quiet topic. To detect it, send WebSocket pings, or the header `X-Masterless-Heartbeat: 1`. A node that returns this header adds an empty line to the stream every second.
    parameters: [topic, kept]
    responses:
      101: {text: The connection is now a WebSocket. Each text frame contains one message.}
      200: {text: The body is an endless stream with one JSON message per line., media: application/x-ndjson, schema: TopicMessage}
    errors: [bad topic, bad number, too many listeners]
  POST /topics/TOPIC:
    id: publish
    summary: Publish a message on a topic.
    text: The cluster sends the message once to each node, regardless of the number of subscribers.
    parameters: [topic, apart]
    body: {text: "The request body is the message, which can be up to 64 KiB.", media: "*/*"}
    responses:
      200: {text: The node has published the message., schema: PublishResult}
    errors: [bad topic, bad number, reserved topic, message too long, too many subscribers]
  GET /flows:
    id: listPipelines
    summary: List the pipelines.
    responses:
      200: {text: "The body lists all known pipelines, and the stages that run on this node.", schema: PipelineList}
  POST /flows:
    id: startPipeline
    summary: Start a pipeline.
    body: {text: The request body is the definition of the pipeline., schema: Pipeline}
    responses:
      200: {text: "This node has accepted the definition, and has sent it to the nodes that it can reach. `GET /flows` shows whether a node runs its stage.", schema: PipelineChange}
    errors: [bad flow, no such member, flow runs, too many flows]
  DELETE /flows/NAME:
    id: stopPipeline
    summary: Stop a pipeline on all nodes.
    parameters: [flow]
    responses:
      200: {text: "This node has stopped the pipeline, and has sent the request to the nodes that it can reach.", schema: PipelineChange}
    errors: [bad name, no such flow]
  GET /snapshot:
    id: getSnapshot
    summary: Get the current state of the node.
    text: &msgpack 'The response is JSON by default. To receive MessagePack, send `Accept: application/msgpack`.'
    responses:
      200: {text: "The body is one fact that describes the node's members, ring, transfers and rooms. Its `payload.version` is the node's version of masterless, and `room_code` describes its rooms file. In a `majority` cluster, `payload.voting.role` is `voter` once a founder has caught up and can vote.", schema: Fact, msgpack: true}
  GET /record:
    id: getRecord
    summary: Get the facts that the node retains for incident reports.
    text: *msgpack
    responses:
      200: {text: "The body lists the facts, oldest first. If older facts have been discarded, the first fact reports the gap.", schema: Fact, array: true, msgpack: true}
  GET /facts:
    id: streamFacts
    summary: Stream the node's facts over a WebSocket.
    text: >-
      The dashboard uses this route. The stream starts with a snapshot, unless `since` names a fact after which the
      node can resume.
    parameters: [since]
    responses:
      101: {text: "The connection is now a WebSocket. Each binary frame is a MessagePack array of facts, and the node sends at most 50 frames per second."}
    errors: [bad number, upgrade required, too many observers]
  POST /command:
    id: runCommand
    summary: Change the membership of the cluster, control a partition transfer, or hold timers.
    text: >-
      `leave` responds when the node has left, and has no time limit. `undrain` cancels a drain or a leave.
      A drained node returns 409 for `undrain` unless W owners respond. `join` only starts the attempt, so check the members in `GET /snapshot`.
      `forget` rejects only the nodes that this node can reach. The `forget` command also checks the other nodes, so prefer that command.
      The demo uses `hold`, which requires `--allow-faults`. A hold affects only this node, and is never stored. It expires after the node has run for
      15 seconds, unless the command is repeated.
    body:
      text: 'The request body is a JSON object that names the command, such as `{"command": "drain"}`.'
      schema: Command
    responses:
      200: {text: The node has accepted the command., schema: Done}
    errors: [bad order, bad address, faults not allowed, not forgotten, nothing to drain, too few members, undone, no such transfer, not stored, wrong options]
  POST /fault:
    id: injectFault
    summary: Inject or end a fault on this node.
    text: >-
      The node must have been started with `--allow-faults`, which permits faults of its links. Only a temporary node of the demo, a lesson or
      the talk also accepts faults of its disk and clock. A `heal` doesn't end those faults.
    body:
      text: 'The request body is a JSON object that describes the fault, such as `{"kind": "cut", "peers": ["n2"]}`.'
      schema: Fault
    responses:
      200: {text: The node has applied the change., schema: ActiveFaults}
    errors: [bad order, bad peer, bad fault, faults not allowed, no record]
  GET /metrics:
    id: getMetrics
    summary: Get the node's Prometheus metrics.
    responses:
      200: {text: The body contains the metrics in the Prometheus text format., media: text/plain}
  GET /healthz:
    id: getHealth
    summary: Check whether the node is alive and ready.
    parameters: [ready]
    responses:
      200: {text: The node is alive. The body reports whether it is ready., schema: Health}
      503: {text: "The request has `ready=1`, and the node is not ready.", schema: Health}

# Each field is [JSON type, description]. A type that ends in `?` is optional, and `[T]` is an array.
schemas:
  Error:
    error: [string, The stable error code.]
    detail: [string, A message for people. The wording can change between releases.]
    may_still_land: ["boolean?", "For `quorum not reached` and `not stored`, whether the request might still take effect."]
    out_of_reach: ["[string]?", "For `no such room`, the unreachable nodes on which the room might be open. The field is absent if there are none."]
  WriteResult:
    outcome: [string, "The outcome, which is `ok` for a successful write."]
    replicas: ["[string]", The nodes that have stored the write on disk.]
    primaries: [integer, "The number of those nodes that own the key, as opposed to fallback nodes."]
    siblings: [integer, The number of values that the key now has.]
    detail: ["string?", A note that appears if the write didn't replace all existing values.]
  Siblings:
    siblings: ["[Sibling]", The concurrent values.]
    context: [string, The causal context. A write with this context replaces all of the siblings.]
  Sibling:
    value: [string|null, "The value in Base64, or null for a deletion."]
    content_type: [string, The media type of the value.]
    type: [string|null, "The CRDT type of the value, or null for any other value."]
    deleted: [boolean, Whether the sibling is a deletion.]
    replica: [string, The replica that first accepted the write.]
    written_at: [integer, "The time of the write, in microseconds since the Unix epoch."]
  KeyPage:
    node: [string, The name of the node.]
    keys: ["[KeyEntry]", The matching records.]
    next: [object|null, "The `partition` and `after` of the next page, or null after the last page."]
  KeyEntry:
    key: [string, "The key, percent-encoded."]
    partition: [integer, The key's partition.]
    deleted: [boolean, Whether this node's record has no value.]
    versions: [string, "The record's versions without their values, in Base64 of the nodes' wire format."]
  KeyCoverage:
    node: [string, The name of the node.]
    epoch: [integer, The node's boot epoch.]
    cluster: [string, The cluster's name and identity.]
    architecture: [string, The node's architecture.]
    partitions: [integer, The number of partitions.]
    replicas: [integer, "The number of owners that a partition has in the node's ring, or had before dead members were removed."]
    write_quorum: [integer, The default write quorum.]
    members: [object, "The HTTP address of each member that might store keys, or an empty string if it has left."]
    obstacle: [string, "The reason why a list can't rely on this node, or an empty string."]
    master: [string, "The master that the node follows, or an empty string."]
    term: [integer, The node's term.]
    leads: [boolean, Whether the node acts as master.]
    voters: ["[string]", The voters of a `majority` cluster.]
    complete: ["[integer]", The partitions of which the node has a complete replica.]
    damaged: ["[integer]", The partitions with a corrupt record.]
    lost: ["[integer]", The partitions that might have lost writes.]
    handed_over: [object, "For each partition, the number of records that the process has dropped as a non-owner."]
    reaped: [object, "For each partition, the number of records that the process has dropped as an owner."]
    hostnames: ["object?", "The host name of each member that advertises one. Use it only to verify the member's TLS certificate."]
    drained: ["[string]?", "The members whose drain is complete, so that a list doesn't need their records."]
  Update:
    add: ["any?", "The amount to add to a counter, or an array of elements to add to a set."]
    remove: ["any?", "An array of elements to remove from a set, or the name of a field to remove from a map."]
    set: ["string|integer?", The new value of a `register` or `lww` value.]
    field: ["string?", The map field to update.]
    type: ["string?", "The type of that map field: `counter`, `set` or `register`."]
  RoomResult:
    room: [string, The name of the room.]
    act: [string, The action that was performed.]
    node: [string, The node that runs the room.]
    token: [FencingToken, The fencing token of the room.]
    made: ["boolean?", "For `open`, whether the request created the room."]
    revived: ["boolean?", "For `open`, whether the request ended the room's quarantine."]
  FencingToken:
    number: [integer, A number that increases each time the room starts. Compare this field first.]
    node: [string, The node that started the room.]
    epoch: [integer, The epoch of that node's process.]
  RoomList:
    rooms: ["[Room]", The running rooms.]
    silent: ["[string]", The members that didn't respond in time. Their rooms are missing from the list.]
    digest: [string, "A hash of the names, nodes and tokens of all listed rooms."]
    unasked: ["[string]", The members that weren't queried because they are considered dead.]
    removed: ["[string]", The members that were removed from the ring without leaving the cluster.]
    heard: ["[string]", The members that responded.]
  Room:
    room: [string, The name of the room.]
    node: [string, The node that runs the room.]
    behaviour: [string, The room type.]
    token: [FencingToken, The fencing token of the room.]
    state: [string, "The lifecycle state of the room, such as `serving`."]
    bytes: [integer, "The size of the room's state at its last checkpoint, in bytes."]
    queue: [integer, The number of messages that are waiting to be handled or stored.]
    since: [integer, "The time at which the room entered its current state, in microseconds since the Unix epoch."]
    to: [string, "The node that the room is moving to, or an empty string."]
    keep: [string, "The durability of the room's state, or an empty string if it is unknown."]
    blocked: [boolean, Whether the room can't acknowledge changes because too few replicas are reachable.]
    error: ["string?", The error code with which the room rejects calls.]
    detail: ["string?", The cause of that error.]
  RoomEvent:
    room: ["string?", The name of the room.]
    node: ["string?", The node on which the room published the event.]
    event: ["any?", "The event, if it is valid JSON."]
    base64: ["string?", "The event in Base64, if it is not valid JSON."]
    missed: ["integer?", The number of dropped events. An object with this field contains no event.]
  TopicMessage:
    topic: [string, The name of the topic.]
    origin: ["string?", The node on which the message was published.]
    epoch: ["integer?", The epoch of that node's process.]
    number: ["integer?", "The sequence number of the message. A node uses one sequence for all topics, so a gap doesn't indicate a lost message."]
    hops: ["integer?", The number of times that the message was forwarded between nodes.]
    encoding: ["string?", "The encoding of `payload`: `utf-8` or `base64`."]
    payload: ["string?", The content of the message.]
    missed: ["integer?", The number of dropped messages. An object with this field contains no message.]
  PublishResult:
    topic: [string, The name of the topic.]
    origin: ["string?", The node that published the message.]
    number: ["integer?", The sequence number of the message.]
    subscribers: ["object?", "With `apart=1`, the number of subscribers on each node."]
    messages: ["integer?", "With `apart=1`, the number of network messages that were sent."]
    silent: ["[string]?", "With `apart=1`, the nodes that didn't report their subscribers in time."]
  Pipeline:
    name: [string, "The name of the pipeline, with at most 32 characters."]
    way: [string, "The overload strategy: `unbounded`, `shed` or `demand`."]
    stages: ["[Stage]", "A producer, any number of relays, and a consumer, in this order."]
    max_demand: ["integer?", "With `demand`, the maximum number of items that a stage has requested or queued (default: 1,000)."]
    min_demand: ["integer?", "With `demand`, the number of outstanding items at which a stage requests more (default: half of `max_demand`)."]
    queue_max: ["integer?", "With `shed`, the capacity of each stage's queue (default: 1,000)."]
    lasting_us: ["integer?", "The time for which the producer runs, in microseconds. By default, it runs until the pipeline is stopped."]
  Stage:
    name: [string, The name of the stage.]
    kind: [string, "The role of the stage: `producer`, `relay` or `consumer`."]
    node: [string, The node that runs the stage.]
    cost_us: ["integer?", "The processing time per item, in microseconds (default: 0)."]
    rate_per_s: ["integer?", The number of items that arrive at a producer per second.]
    limit_per_s: ["integer?", "The maximum number of items that the stage processes per second. By default, there is no limit."]
    worker: ["string?", "The name of a shared worker. Stages on one node that name the same worker take turns."]
  PipelineList:
    node: [string, The name of the node that responded.]
    flows: ["[object]", "The definition of each pipeline, with the additional fields `by`, `version` and `stopped`."]
    stages: ["[object]", "The queue length, item counts and latency of each stage that runs on this node."]
  Fact:
    node: [string, The node that reported the fact.]
    epoch: [integer, "The epoch of that node's process, which increases with each restart."]
    seq: [integer, The sequence number of the fact within the epoch.]
    at: [integer, "The time of the fact, in microseconds since the Unix epoch."]
    hlc: [integer, The hybrid logical clock timestamp of the fact.]
    payload: [object, The content of the fact. Its `type` field identifies the kind of event.]
    causes: ["[any]", The identifiers of the facts that caused this fact.]
    basis: [string, "The source of the fact, which is `reported` if the node reported it directly."]
  Command:
    command: [string, "The command: `join`, `leave`, `drain`, `undrain`, `forget`, `accept-loss`, `transfer` or `hold`."]
    address: ["string?", "For `join`, the gossip address of a member, as HOST:PORT with up to 256 characters."]
    nodes: ["[string]?", "For `forget`, the names of up to 256 nodes to remove permanently."]
    partitions: ["[integer]?", "For `accept-loss`, the partitions whose loss to accept (default: all). An unknown partition returns 400. The node also accepts every loss that isn't recorded for a partition, such as discarded writes."]
    partition: ["integer?", "For `transfer`, the number of the partition."]
    do: ["string?", "For `transfer`, either `cancel` or `resume`."]
    timers: ["[string]?", "For `hold`, the timers to suspend: `removal`, `hint-expiry` or `anti-entropy`. An empty list ends the hold. If a hold continues without `removal`, the removal of each dead member becomes due at once."]
  Fault:
    kind: [string, "The action: `cut`, `loss`, `delay` or `heal`. A temporary node also accepts `full disk`, `slow disk`, `clock` and `corrupt`."]
    peers: ["[string]?", "Up to 256 peers whose links are affected (default: all peers)."]
    direction: ["string?", "For `cut` and `loss`, the direction of the affected traffic: `both`, `in` or `out` (default: `both`). A `delay` affects only outgoing packets, and so does a `loss` on TCP connections."]
    fraction: ["number?", "For `loss`, the fraction of packets to drop, from 0 to 1."]
    delay_ms: ["integer?", "For `delay`, the delay in milliseconds, up to 60,000."]
    amount_ms: ["integer?", "For `slow disk` and `clock`, the delay of a commit or the offset, in milliseconds."]
    ends: ["boolean?", "For `full disk`, `slow disk` and `clock`, whether to end the fault (default: false)."]
    key: ["string?", "For `corrupt`, the key whose record to damage."]
  ActiveFaults:
    in_force: ["[string]", Descriptions of the faults that are now active on the node.]
    for_all_peers: ["[string]", "The kinds of the active faults that apply to all peers. A `heal` with `peers` doesn't end them."]
  Done:
    done: [boolean, This field is always true.]
  PipelineChange:
    done: [boolean, "Whether this node considers every node of the pipeline alive."]
    unreachable: ["[string]?", "The nodes of the pipeline that receive the change only when they are reachable again, if `done` is false."]
  Health:
    ok: [boolean, This field is always true.]
    name: [string, The name of the node.]
    epoch: [integer, "The epoch of the node's process, which increases with each restart."]
    ready: [boolean, Whether the node is ready to serve clients.]
    waiting_on: [string, "The reason that the node is not ready, or an empty string."]
    error: ["string?", "The code `overload`, if the request has `ready=1` and the node has too many connections."]
    detail: ["string?", The message for `error`.]
