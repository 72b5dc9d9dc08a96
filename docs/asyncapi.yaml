asyncapi: 3.0.0
info:
  title: Roomkeeper, sockets
  version: "1"
  description: >
    One JSON object per text frame, with the subprotocol roomkeeper.v1.json (the default). roomkeeper.v1.proto has the same messages
    in protobuf, see proto/roomkeeper/client/v1/client.proto. Each command gets exactly one reply with its id; pushes have no id.
    docs/protocol.md explains each of them. A test sends the examples to a cluster and checks every answer against this file.
  license: {name: Apache-2.0}
servers:
  node:
    host: 127.0.0.1:7700
    protocol: ws
channels:
  session:
    address: /v1/ws
    description: Any number of rooms. Those that other nodes own are relayed.
    messages: &messages
      command: {$ref: "#/components/messages/command"}
      reply: {$ref: "#/components/messages/reply"}
      push: {$ref: "#/components/messages/push"}
  room:
    address: /v1/rooms/{room}/ws
    description: One room. Commands may leave out its name.
    parameters:
      room: {description: The room's name.}
    messages: *messages
operations:
  command:
    action: send
    channel: {$ref: "#/channels/session"}
    messages: [{$ref: "#/channels/session/messages/command"}]
    reply:
      channel: {$ref: "#/channels/session"}
      messages: [{$ref: "#/channels/session/messages/reply"}]
  push:
    action: receive
    channel: {$ref: "#/channels/session"}
    messages: [{$ref: "#/channels/session/messages/push"}]
components:
  messages:
    command:
      summary: What a client sends.
      payload: {$ref: "#/components/schemas/Command"}
    reply:
      summary: The answer to a command.
      payload: {$ref: "#/components/schemas/Reply"}
    push:
      summary: What the server sends by itself.
      payload: {$ref: "#/components/schemas/Push"}
  schemas:
    Id: {type: integer, minimum: 1, maximum: 4294967295}
    RoomName: {type: string, minLength: 1, maxLength: 128}
    Life: {description: One life of a room. Opaque., type: string}
    Uuid: {type: string, format: uuid}
    Offset: {type: integer, minimum: 1, maximum: 9007199254740991}
    Count: {type: integer, minimum: 0, maximum: 9007199254740991}
    Time: {description: Milliseconds since the Unix epoch., type: integer, minimum: 0}
    Actions: {type: array, minItems: 1, items: {enum: [publish, subscribe, history, create, delete, presence, manage]}}
    Mentions:
      description: Whom a message mentions. Not in edits, redactions or parts, nor with `"unread":false`.
      type: object
      properties:
        users: {type: array, maxItems: 50, items: {type: string}}
        all: {description: Everyone. Needs `manage` in a room with more than 100 grants., type: boolean}
    Files:
      description: "A message's files: see protocol.md. Not in edits, redactions, reactions, parts or holds. An item's list is empty if `hello` lacked the feature `files`."
      type: array
      maxItems: 10
      items:
        type: object
        required: [id, name, size]
        properties:
          id: {description: A complete upload of the sender., $ref: "#/components/schemas/Uuid"}
          name: {description: "At most 255 bytes, without a path or control characters.", type: string, minLength: 1, maxLength: 255}
          type: {description: A media type without parameters., type: string, maxLength: 127, default: application/octet-stream}
          size: {type: integer, minimum: 0, maximum: 9007199254740991}
          width: {type: integer, minimum: 0, maximum: 4294967295}
          height: {type: integer, minimum: 0, maximum: 4294967295}
          thumbnail: {description: "Another upload, of at most 256 KiB.", $ref: "#/components/schemas/Uuid"}
    Meta: {description: "A room's description, at most 4,096 bytes. By convention it has `title` and `picture`.", type: object}
    NotifyLevel: {description: "`default` means `all` up to 100 grants, and otherwise `mentions`.", enum: [default, all, mentions, none]}
    ReactionTotal:
      type: object
      required: [data, users]
      properties:
        data: {description: "The kind: any JSON value."}
        users: {description: The number of distinct users., type: integer, minimum: 1}
        own: {description: The ids of your own reactions., type: array, maxItems: 10, items: {$ref: "#/components/schemas/Uuid"}}
    Badge:
      type: object
      required: [rooms, messages, mentions]
      properties:
        rooms: {type: integer, minimum: 0}
        messages: {type: integer, minimum: 0}
        mentions: {type: integer, minimum: 0}
    Item:
      type: object
      required: [offset, epoch, id, from, time]
      properties: &item
        offset: {$ref: "#/components/schemas/Offset"}
        epoch: {$ref: "#/components/schemas/Offset"}
        id: {$ref: "#/components/schemas/Uuid"}
        from: {type: string}
        time: {$ref: "#/components/schemas/Time"}
        sent: {$ref: "#/components/schemas/Time"}
        via: {description: Only where no client published it., type: string}
        data: {description: Any JSON value.}
        data_b64: {type: string}
        kind: {description: "Absent in a message. `edit`, `redaction`, `grant`, `revocation` or `erasure`; skip items of other kinds.", type: string}
        ref: {description: "The message that it replies to, edits or redacts.", $ref: "#/components/schemas/Uuid"}
        unread: {description: "`false` if the message does not count as unread.", type: boolean}
        stream: {description: "Its place in a stream. A part or end names the opening message in `ref`.", enum: [open, part, end]}
        mentions: {$ref: "#/components/schemas/Mentions"}
        files: {$ref: "#/components/schemas/Files"}
        thread: {description: "The reply stays in its thread, and is read there. Needs `ref`.", type: boolean}
        redacted: {description: The content of this message or edit was removed., type: boolean}
        content: {description: "An edit's new content: any JSON value."}
        content_b64: {type: string}
        user: {description: "The user of a grant, revocation or erasure.", type: string}
        actions: {$ref: "#/components/schemas/Actions"}
    HeldItem:
      type: object
      required: [epoch, id, from, time]
      properties: *item
      not: {required: [offset]}
    Member:
      type: object
      required: [user, since]
      properties:
        user: {type: string}
        device: {type: string}
        since: {$ref: "#/components/schemas/Time"}
    Hint:
      type: object
      required: [room, epoch, retry_after_ms]
      properties:
        room: {$ref: "#/components/schemas/RoomName"}
        node: {type: integer}
        url: {type: string}
        epoch: {type: integer}
        shard: {type: integer}
        retry_after_ms: {type: integer}
    NewMessage:
      type: object
      required: [id]
      properties:
        id: {$ref: "#/components/schemas/Uuid"}
        data: {description: Any JSON value.}
        data_b64: {type: string}
        sent: {$ref: "#/components/schemas/Time"}
        ref: {description: "The message that it replies to, edits or redacts.", $ref: "#/components/schemas/Uuid"}
        unread: {description: Whether a message counts as unread., type: boolean, default: true}
        stream: {description: "Its place in a stream. A part or end names the opening message in `ref`.", enum: [open, part, end]}
        part_index: {description: "In a part or end: how many parts precede it. It is refused if the stream has fewer.", type: integer, minimum: 0, maximum: 4294967295}
        mentions: {$ref: "#/components/schemas/Mentions"}
        files: {$ref: "#/components/schemas/Files"}
        thread: {description: "The reply stays in its thread, and is read there. Needs `ref`.", type: boolean}
    Start:
      oneOf:
        - enum: [latest, beginning, committed]
        - {type: object, required: [offset], additionalProperties: false, properties: {offset: {$ref: "#/components/schemas/Offset"}}}
        - {type: object, required: [range], additionalProperties: false, properties: {range: {type: array, minItems: 2, maxItems: 2, items: {$ref: "#/components/schemas/Offset"}}}}
        - {type: object, required: [last], additionalProperties: false, properties: {last: {$ref: "#/components/schemas/Offset"}}}
    Isolation: {enum: [committed, uncommitted]}
    Command:
      type: object
      description: "If the server has the feature `compact`, a signal may omit `id`, and then gets no reply."
      anyOf: [{required: [id], minProperties: 2}, {required: [signal]}]
      maxProperties: 2
      additionalProperties: false
      properties:
        id: {$ref: "#/components/schemas/Id"}
        hello: {$ref: "#/components/schemas/hello"}
        create: {$ref: "#/components/schemas/create"}
        join: {$ref: "#/components/schemas/join"}
        publish: {$ref: "#/components/schemas/publish"}
        edit: {$ref: "#/components/schemas/edit"}
        redact: {$ref: "#/components/schemas/redact"}
        grant: {$ref: "#/components/schemas/grant"}
        revoke: {$ref: "#/components/schemas/revoke"}
        grants: {$ref: "#/components/schemas/grants"}
        life: {$ref: "#/components/schemas/life"}
        signal: {$ref: "#/components/schemas/signal"}
        history: {$ref: "#/components/schemas/history"}
        page: {$ref: "#/components/schemas/page"}
        commit: {$ref: "#/components/schemas/commit"}
        credit: {$ref: "#/components/schemas/credit"}
        heartbeat: {$ref: "#/components/schemas/heartbeat"}
        presence: {$ref: "#/components/schemas/presence"}
        rooms: {$ref: "#/components/schemas/rooms"}
        rollback: {$ref: "#/components/schemas/rollback"}
        confirm: {$ref: "#/components/schemas/confirm"}
        watch: {$ref: "#/components/schemas/watch"}
        unwatch: {$ref: "#/components/schemas/unwatch"}
        summaries: {$ref: "#/components/schemas/summaries"}
        describe: {$ref: "#/components/schemas/describe"}
        notify: {$ref: "#/components/schemas/notify"}
        restrict: {$ref: "#/components/schemas/restrict"}
        unread: {$ref: "#/components/schemas/unread"}
        search: {$ref: "#/components/schemas/search"}
        links: {$ref: "#/components/schemas/links"}
        leave: {$ref: "#/components/schemas/leave"}
        delete: {$ref: "#/components/schemas/delete"}
      examples:
        - {"id": 1, "hello": {"user": "ann", "device": "laptop", "client": "docs 1.0"}}
        - {"id": 2, "create": {"room": "talk", "options": {"retain_messages": 1000, "max_members": 50}}}
        - {"id": 3, "join": {"room": "talk", "from": "committed", "consumer": "laptop", "credit": 50, "isolation": "uncommitted", "presence": true}}
        - {"id": 4, "publish": {"room": "talk", "messages": [{"id": "0191d2c4-7a10-7a3e-9d51-1c1f6a0b7e11", "data": {"text": "hello"}}]}}
        - {"id": 5, "publish": {"room": "talk", "hold_ms": 60000, "messages": [{"id": "0191d2c4-7a10-7a3e-9d51-1c1f6a0b7e12", "data": {"text": "perhaps"}}]}}
        - {"id": 17, "publish": {"room": "talk", "hold_ms": 60000, "messages": [{"id": "0191d2c4-7a10-7a3e-9d51-1c1f6a0b7e13", "data": {"text": "perhaps"}}]}}
        - {"id": 6, "signal": {"room": "talk", "data": "is typing"}}
        - {"id": 7, "history": {"room": "talk", "from": "beginning", "isolation": "uncommitted"}}
        - {"id": 8, "commit": {"room": "talk", "consumer": "laptop", "offset": 1}}
        - {"id": 9, "credit": {"room": "talk", "more": 10}}
        - {"id": 10, "heartbeat": {"rooms": {"talk": {"here": true, "seen": [], "upto": 1}}}}
        - {"id": 11, "presence": {"room": "talk"}}
        - {"id": 12, "rooms": {"prefix": "ta", "limit": 10, "page": 1}}
        - {"id": 13, "rollback": {"room": "talk", "ids": ["0191d2c4-7a10-7a3e-9d51-1c1f6a0b7e12"]}}
        - {"id": 14, "confirm": {"room": "talk", "ids": ["0191d2c4-7a10-7a3e-9d51-1c1f6a0b7e13"]}}
        - {"id": 18, "watch": {"room": "poll:talk", "view": "result"}}
        - {"id": 19, "publish": {"room": "poll:talk", "messages": [{"id": "0191d2c4-7a10-7a3e-9d51-1c1f6a0b7e14", "data": {"type": "vote", "choice": "tea"}}]}}
        - {"id": 20, "unwatch": {"room": "poll:talk", "view": "result"}}
        - {"id": 21, "edit": {"room": "talk", "messages": [{"id": "0191d2c4-7a10-7a3e-9d51-1c1f6a0b7e15", "ref": "0191d2c4-7a10-7a3e-9d51-1c1f6a0b7e11", "data": {"text": "hello!"}}]}}
        - {"id": 22, "redact": {"room": "talk", "messages": [{"id": "0191d2c4-7a10-7a3e-9d51-1c1f6a0b7e16", "ref": "0191d2c4-7a10-7a3e-9d51-1c1f6a0b7e11"}]}}
        - {"id": 23, "create": {"room": "staff", "options": {"access": "granted"}}}
        - {"id": 24, "grant": {"room": "staff", "user": "bob", "actions": ["subscribe", "history"], "since": "now"}}
        - {"id": 25, "grants": {"room": "staff", "limit": 10}}
        - {"id": 26, "rooms": {"granted": true, "consumer": "laptop", "last": true}}
        - {"id": 27, "revoke": {"room": "staff", "user": "bob"}}
        - {"id": 29, "page": {"room": "talk", "from": {"time": 0}, "direction": "around"}}
        - {"id": 28, "life": {"room": "talk"}}
        - {"id": 30, "summaries": {"rooms": {"poll:talk": "", "missing": "5f1c09be72a4"}}}
        - {"id": 31, "create": {"room": "pair", "meta": {"title": "Ann and Bob"}, "members": [{"user": "bob"}], "receipts": true, "if_missing": true}}
        - {"id": 32, "publish": {"room": "pair", "messages": [{"id": "0191d2c4-7a10-7a3e-9d51-1c1f6a0b7e17", "data": {"text": "@bob lunch?"}, "mentions": {"users": ["bob"]}}]}}
        - {"id": 33, "describe": {"room": "pair", "meta": {"title": "Lunch"}}}
        - {"id": 34, "notify": {"room": "pair", "level": "mentions"}}
        - {"id": 35, "restrict": {"room": "pair", "user": "bob", "until": 4102444800000}}
        - {"id": 36, "unread": {"prefix": "pa"}}
        - {"id": 37, "search": {"room": "pair", "q": "lunch"}}
        - {"id": 38, "search": {"room": "pair", "has": "file"}}
        - {"id": 39, "links": {"room": "pair", "files": ["0191d2c4-7a10-7a3e-9d51-1c1f6a0b7f01"]}}
        - {"id": 15, "leave": {"room": "talk"}}
        - {"id": 16, "delete": {"room": "talk"}}
    hello:
      type: object
      additionalProperties: false
      properties:
        token: {type: string}
        user: {type: string}
        device: {type: string}
        session: {type: string}
        client: {type: string}
        background: {type: boolean}
        features: {description: "`files`: the client drops a message's files with its content. `compact`: it leaves unchanged rooms out of heartbeats, reads `changes`, and gets no echo of its signals and read marks. Unknown names are ignored.", type: array, items: {type: string}}
    create:
      type: object
      additionalProperties: false
      properties:
        room: {$ref: "#/components/schemas/RoomName"}
        options: {type: object}
        placement: {type: string}
        app: {type: string}
        meta: {$ref: "#/components/schemas/Meta"}
        receipts: {description: Members see how far the others have read. Needs the access `granted`., type: boolean}
        members:
          description: Distinct users who get a grant. Makes the access `granted`.
          type: array
          maxItems: 100
          items:
            type: object
            required: [user]
            additionalProperties: false
            properties:
              user: {type: string}
              actions: {$ref: "#/components/schemas/Actions"}
        if_missing: {description: "If the room exists, change nothing and succeed.", type: boolean}
        by: {description: "The user for whom a token with `manage` invites. A new member must not have blocked that user.", type: string}
    join:
      type: object
      additionalProperties: false
      properties:
        room: {$ref: "#/components/schemas/RoomName"}
        life: {$ref: "#/components/schemas/Life"}
        from: {$ref: "#/components/schemas/Start"}
        consumer: {type: string}
        credit: {$ref: "#/components/schemas/Count"}
        isolation: {$ref: "#/components/schemas/Isolation"}
        presence: {type: boolean}
        skip_items: {type: boolean}
    publish:
      type: object
      required: [messages]
      additionalProperties: false
      properties:
        room: {$ref: "#/components/schemas/RoomName"}
        life: {$ref: "#/components/schemas/Life"}
        messages: {type: array, minItems: 1, maxItems: 1000, items: {$ref: "#/components/schemas/NewMessage"}}
        expect: {$ref: "#/components/schemas/Offset"}
        hold_ms: {$ref: "#/components/schemas/Offset"}
        timeout_ms: {$ref: "#/components/schemas/Offset"}
    edit:
      type: object
      required: [messages]
      additionalProperties: false
      properties:
        room: {$ref: "#/components/schemas/RoomName"}
        life: {$ref: "#/components/schemas/Life"}
        messages:
          type: array
          minItems: 1
          maxItems: 1000
          items: {allOf: [{$ref: "#/components/schemas/NewMessage"}], required: [ref], oneOf: [{required: [data]}, {required: [data_b64]}]}
        expect: {$ref: "#/components/schemas/Offset"}
        timeout_ms: {$ref: "#/components/schemas/Offset"}
    redact:
      type: object
      required: [messages]
      additionalProperties: false
      properties:
        room: {$ref: "#/components/schemas/RoomName"}
        life: {$ref: "#/components/schemas/Life"}
        messages:
          type: array
          minItems: 1
          maxItems: 1000
          items: {allOf: [{$ref: "#/components/schemas/NewMessage"}], required: [ref], properties: {data: false, data_b64: false}}
        expect: {$ref: "#/components/schemas/Offset"}
        timeout_ms: {$ref: "#/components/schemas/Offset"}
    grant:
      type: object
      required: [user]
      additionalProperties: false
      properties:
        room: {$ref: "#/components/schemas/RoomName"}
        life: {$ref: "#/components/schemas/Life"}
        user: {type: string}
        actions: {$ref: "#/components/schemas/Actions"}
        since: {enum: [beginning, now]}
        unread: {description: "`false`: a new member starts with nothing unread.", type: boolean, default: true}
        by: {description: "The user for whom a token with `manage` invites. A new member must not have blocked that user.", type: string}
    revoke:
      type: object
      additionalProperties: false
      properties:
        room: {$ref: "#/components/schemas/RoomName"}
        life: {$ref: "#/components/schemas/Life"}
        user: {type: string}
    grants:
      type: object
      additionalProperties: false
      properties:
        room: {$ref: "#/components/schemas/RoomName"}
        life: {$ref: "#/components/schemas/Life"}
        after: {type: string}
        limit: {$ref: "#/components/schemas/Offset"}
    signal:
      type: object
      additionalProperties: false
      properties:
        room: {$ref: "#/components/schemas/RoomName"}
        life: {$ref: "#/components/schemas/Life"}
        data: {}
        data_b64: {type: string}
    history:
      type: object
      required: [from]
      additionalProperties: false
      properties:
        room: {$ref: "#/components/schemas/RoomName"}
        life: {$ref: "#/components/schemas/Life"}
        from: {$ref: "#/components/schemas/Start"}
        limit: {$ref: "#/components/schemas/Offset"}
        isolation: {$ref: "#/components/schemas/Isolation"}
    page:
      description: "Reads messages in their latest state: see reading.md. `history` with `current` and these fields means the same."
      type: object
      additionalProperties: false
      properties:
        room: {$ref: "#/components/schemas/RoomName"}
        life: {$ref: "#/components/schemas/Life"}
        from:
          oneOf:
            - {enum: [beginning, latest]}
            - type: object
              minProperties: 1
              maxProperties: 1
              additionalProperties: false
              properties:
                id: {$ref: "#/components/schemas/Uuid"}
                time: {$ref: "#/components/schemas/Time"}
                offset: {$ref: "#/components/schemas/Offset"}
                last: {$ref: "#/components/schemas/Offset"}
        direction: {enum: [forward, backward, around]}
        limit: {$ref: "#/components/schemas/Offset"}
        ref: {$ref: "#/components/schemas/Uuid"}
        only: {enum: [roots, reactions]}
        threads: {description: Counts each message's `unread_replies`., type: boolean}
    commit:
      type: object
      required: [consumer, offset]
      additionalProperties: false
      properties:
        room: {$ref: "#/components/schemas/RoomName"}
        life: {$ref: "#/components/schemas/Life"}
        consumer: {type: string}
        offset: {$ref: "#/components/schemas/Count"}
        reset: {type: boolean}
        user: {type: string}
        lazy: {type: boolean}
    credit:
      type: object
      required: [more]
      additionalProperties: false
      properties:
        room: {$ref: "#/components/schemas/RoomName"}
        life: {$ref: "#/components/schemas/Life"}
        more: {$ref: "#/components/schemas/Offset"}
    heartbeat:
      type: object
      required: [rooms]
      additionalProperties: false
      properties:
        rooms: {type: object}
    presence:
      type: object
      additionalProperties: false
      properties:
        room: {$ref: "#/components/schemas/RoomName"}
        life: {$ref: "#/components/schemas/Life"}
        after: {type: string}
    rooms:
      type: object
      additionalProperties: false
      properties:
        prefix: {type: string}
        after: {type: string}
        limit: {$ref: "#/components/schemas/Offset"}
        page: {$ref: "#/components/schemas/Count"}
        granted: {type: boolean}
        consumer: {type: string}
        last: {type: boolean}
        partial: {description: "Leaves out shards without an owner, and then answers `incomplete`.", type: boolean}
    rollback:
      type: object
      required: [ids]
      additionalProperties: false
      properties:
        room: {$ref: "#/components/schemas/RoomName"}
        life: {$ref: "#/components/schemas/Life"}
        ids: {type: array, items: {$ref: "#/components/schemas/Uuid"}}
    confirm:
      type: object
      required: [ids]
      additionalProperties: false
      properties:
        room: {$ref: "#/components/schemas/RoomName"}
        life: {$ref: "#/components/schemas/Life"}
        ids: {type: array, items: {$ref: "#/components/schemas/Uuid"}}
    watch: &watch
      type: object
      required: [view]
      additionalProperties: false
      properties:
        room: {$ref: "#/components/schemas/RoomName"}
        life: {$ref: "#/components/schemas/Life"}
        view: {type: string}
        args: {description: Any JSON value.}
    unwatch: *watch
    summaries:
      type: object
      required: [rooms]
      additionalProperties: false
      properties:
        rooms:
          description: By the room's name, the tag of the summary that the client has, or "".
          type: object
          minProperties: 1
          maxProperties: 100
          additionalProperties: {type: string, maxLength: 64}
    describe:
      type: object
      additionalProperties: false
      anyOf: [{required: [meta]}, {required: [receipts]}]
      properties:
        room: {$ref: "#/components/schemas/RoomName"}
        life: {$ref: "#/components/schemas/Life"}
        meta: {description: "Replaces the description. `{}` removes it.", $ref: "#/components/schemas/Meta"}
        receipts: {type: boolean}
    notify:
      type: object
      additionalProperties: false
      properties:
        room: {$ref: "#/components/schemas/RoomName"}
        life: {$ref: "#/components/schemas/Life"}
        user: {description: The default is yourself. Another user needs `manage` in the token., type: string}
        level: {$ref: "#/components/schemas/NotifyLevel"}
        muted_until: {$ref: "#/components/schemas/Time"}
        sent: {description: "When a change that has waited was made, by the cluster's clock. It does not replace a later one.", $ref: "#/components/schemas/Time"}
    restrict:
      type: object
      required: [user, until]
      additionalProperties: false
      properties:
        room: {$ref: "#/components/schemas/RoomName"}
        life: {$ref: "#/components/schemas/Life"}
        user: {type: string}
        until: {description: 0 or a past time lifts the restriction., $ref: "#/components/schemas/Time"}
    unread:
      type: object
      additionalProperties: false
      properties:
        users: {description: The default is yourself. Others need `manage` in the token., type: array, minItems: 1, maxItems: 100, items: {type: string}}
        prefix: {description: Only rooms whose names have this beginning., type: string, maxLength: 128}
    search:
      type: object
      anyOf: [{required: [q]}, {required: [has]}]
      additionalProperties: false
      properties:
        room: {$ref: "#/components/schemas/RoomName"}
        life: {$ref: "#/components/schemas/Life"}
        q: {description: "The query, of which the first 256 bytes count: see search.md. It may be empty only with `has`.", type: string, maxLength: 65536}
        has: {description: Only messages with files., enum: [file]}
        prefix: {description: "As in a list of rooms. Ignored in a search of one room, as are `granted` and `partial`.", type: string, maxLength: 128}
        granted: {type: boolean}
        partial: {type: boolean}
        author: {type: string}
        ref: {description: Only the thread of this message., $ref: "#/components/schemas/Uuid"}
        from_time: {$ref: "#/components/schemas/Time"}
        to_time: {$ref: "#/components/schemas/Time"}
        fields: {description: 'JSON pointers to the texts within `data`. The default is "" and "/text".', type: array, maxItems: 8, items: {type: string, maxLength: 128, pattern: "^(/.*)?$"}}
        limit: {type: integer, minimum: 1, maximum: 100, default: 20}
        after: {description: The `next` of the previous reply., type: string, minLength: 1, maxLength: 512}
    links:
      type: object
      required: [files]
      additionalProperties: false
      properties:
        room: {$ref: "#/components/schemas/RoomName"}
        life: {$ref: "#/components/schemas/Life"}
        files: {description: Files or thumbnails., type: array, minItems: 1, maxItems: 100, items: {$ref: "#/components/schemas/Uuid"}}
    life:
      type: object
      additionalProperties: false
      properties:
        room: {$ref: "#/components/schemas/RoomName"}
    leave:
      type: object
      additionalProperties: false
      properties:
        room: {$ref: "#/components/schemas/RoomName"}
        life: {$ref: "#/components/schemas/Life"}
    delete:
      type: object
      additionalProperties: false
      properties:
        room: {$ref: "#/components/schemas/RoomName"}
        life: {$ref: "#/components/schemas/Life"}
    Reply:
      oneOf:
        - type: object
          required: [id, ok]
          additionalProperties: false
          properties:
            id: {$ref: "#/components/schemas/Id"}
            ok: {description: Depends on the command. See ok_NAME., type: object}
        - type: object
          required: [id, error]
          additionalProperties: false
          properties:
            id: {description: 0 if the frame could not be read., type: integer, minimum: 0}
            error: {$ref: "#/components/schemas/Error"}
    Error:
      type: object
      required: [code, message, retry]
      properties:
        code:
          enum: [bad_request, unauthorized, forbidden, not_found, already_exists, conflict, invalid, trimmed,
            recreated, too_late, gone, too_large, rate_limited, unavailable, timeout, internal]
        cause:
          type: string
          description: >
            Tells apart errors of one code: `token_revoked`, `no_grant`, `restricted`, `no_message`, `no_upload`, `no_file`,
            `storage_limit`, `disk_full`, `check_unavailable`, `file_storage_unavailable`, `not_owner`, `file_lost`,
            `shard_full`, `node_busy`, `too_many_uploads`, `upload_stalled`, `revoked_meanwhile` or `read_only`. Treat an unknown cause as none.
        message: {type: string}
        retry: {type: boolean}
        first: {type: integer}
        next: {type: integer}
        until: {type: integer, description: "With the cause `restricted`: its end, in milliseconds since 1970."}
        retry_after_ms: {type: integer}
        items: {type: array, items: {$ref: "#/components/schemas/RefusedItem"}}
    RefusedItem:
      type: object
      required: [id, index, reason]
      properties:
        id: {$ref: "#/components/schemas/Uuid"}
        index: {type: integer}
        reason: {type: string}
    ok_hello:
      type: object
      required: [node, cluster, user, session, time, heartbeat_ms, limits, features]
      properties:
        node: {type: integer}
        cluster: {type: string}
        user: {type: string}
        session: {type: string}
        time: {$ref: "#/components/schemas/Time"}
        heartbeat_ms: {}
        limits: {type: object}
        features: {}
        expires: {$ref: "#/components/schemas/Time"}
        hint: {type: string}
        nodes: {description: "The URLs of all nodes. Only for a connection's first `hello` with `compact`.", type: array, items: {type: string}}
    ok_create:
      type: object
      required: [owner, epoch, life]
      properties:
        owner: {type: integer}
        epoch: {$ref: "#/components/schemas/Offset"}
        life: {$ref: "#/components/schemas/Life"}
        existed: {description: "With `if_missing`: the room existed, and nothing was changed.", type: boolean}
    ok_join:
      type: object
      required: [room, owner, epoch, life, first, next, from]
      properties:
        room: {$ref: "#/components/schemas/RoomName"}
        owner: {type: integer}
        epoch: {$ref: "#/components/schemas/Offset"}
        life: {$ref: "#/components/schemas/Life"}
        first: {$ref: "#/components/schemas/Offset"}
        next: {$ref: "#/components/schemas/Offset"}
        from: {$ref: "#/components/schemas/Offset"}
        current: {$ref: "#/components/schemas/ok_life"}
        retain_ms: {$ref: "#/components/schemas/Count"}
        since: {description: "In a granted room, the first offset that the user may read.", $ref: "#/components/schemas/Offset"}
        actions: {description: "The user's grant, where it needs one.", $ref: "#/components/schemas/Actions"}
        members: {$ref: "#/components/schemas/Count"}
        committed: {$ref: "#/components/schemas/Count"}
        unread: {$ref: "#/components/schemas/Count"}
    ok_publish: &published
      type: object
      required: [epoch, offsets, duplicates]
      properties:
        epoch: {$ref: "#/components/schemas/Offset"}
        offsets: {type: array, items: {$ref: "#/components/schemas/Offset"}}
        duplicates: {type: array, items: {type: boolean}}
        held: {type: boolean}
        expires: {$ref: "#/components/schemas/Time"}
        answers: {description: "What the room's app answered, one for each message.", type: array, items: {}}
    ok_edit: *published
    ok_redact: *published
    ok_grant: &granted
      type: object
      required: [offset]
      properties:
        offset: {$ref: "#/components/schemas/Count"}
    ok_revoke: *granted
    ok_life:
      type: object
      required: [life, created, access]
      properties:
        life: {$ref: "#/components/schemas/Life"}
        created: {$ref: "#/components/schemas/Time"}
        access: {enum: [token, granted]}
        lineage:
          description: Only after a restore or import. The room has the same items as each of these lives below `next`.
          type: array
          maxItems: 32
          items:
            type: object
            required: [life, next]
            properties:
              life: {$ref: "#/components/schemas/Life"}
              next: {$ref: "#/components/schemas/Offset"}
    ok_grants:
      type: object
      required: [grants]
      properties:
        grants:
          type: array
          items:
            type: object
            required: [user, actions, since]
            properties:
              user: {type: string}
              actions: {$ref: "#/components/schemas/Actions"}
              since: {$ref: "#/components/schemas/Offset"}
              restricted_until: {description: Only while a restriction lasts. Only managers and the user see it., $ref: "#/components/schemas/Time"}
        next: {type: string}
    ok_signal:
      type: object
    ok_history:
      type: object
      required: [items, next]
      properties:
        items: {}
        next: {$ref: "#/components/schemas/Offset"}
        more_held: {type: boolean}
    ok_page:
      type: object
      required: [items, next, head, life]
      properties:
        items:
          type: array
          items:
            type: object
            properties:
              <<: *item
              edited: {$ref: "#/components/schemas/Time"}
              replies: {type: integer, minimum: 1}
              reactions: {type: integer, minimum: 1}
              latest_reactions: {description: Items., type: array, items: {type: object}}
              parts: {description: The data of a stream's parts., type: array, items: {}}
              progress: {enum: [streaming, ended, abandoned]}
              reaction_totals: {description: Most used first., type: array, maxItems: 50, items: {$ref: "#/components/schemas/ReactionTotal"}}
              unread_replies: {description: Only with `threads`., type: integer, minimum: 1, maximum: 100}
        previous: {$ref: "#/components/schemas/Offset"}
        next: {$ref: "#/components/schemas/Offset"}
        head: {$ref: "#/components/schemas/Offset"}
        life: {$ref: "#/components/schemas/Life"}
    ok_commit:
      type: object
      required: [committed]
      properties:
        committed: {$ref: "#/components/schemas/Count"}
    ok_credit:
      type: object
    ok_heartbeat:
      type: object
    ok_presence:
      type: object
      required: [members]
      properties:
        members: {type: array, items: {$ref: "#/components/schemas/Member"}}
        next: {type: string}
    ok_rooms:
      type: object
      required: [rooms]
      properties:
        rooms: {}
        next: {$ref: "#/components/schemas/RoomName"}
    ok_rollback:
      type: object
      required: [offsets]
      properties:
        offsets: {type: array, items: {$ref: "#/components/schemas/Offset"}}
    ok_confirm:
      type: object
      required: [offsets]
      properties:
        offsets: {type: array, items: {$ref: "#/components/schemas/Offset"}}
    ok_watch:
      type: object
      required: [value]
      properties:
        value: {description: Any JSON value.}
    ok_unwatch:
      type: object
    ok_summaries:
      type: object
      properties:
        failed:
          type: array
          items:
            type: object
            required: [room, error]
            properties:
              room: {$ref: "#/components/schemas/RoomName"}
              error: {$ref: "#/components/schemas/Error"}
        pending: {type: array, items: {$ref: "#/components/schemas/RoomName"}}
    ok_describe:
      type: object
    ok_notify:
      type: object
      required: [level]
      properties:
        level: {$ref: "#/components/schemas/NotifyLevel"}
        muted_until: {$ref: "#/components/schemas/Time"}
    ok_restrict:
      type: object
    ok_unread:
      type: object
      required: [users]
      properties:
        users: {type: object, additionalProperties: {$ref: "#/components/schemas/Badge"}}
        incomplete: {description: "Some shards did not answer, so the counts may be too low.", type: boolean}
    ok_search:
      type: object
      required: [hits]
      properties:
        hits:
          description: Newest first. An empty page is not the end.
          type: array
          items:
            type: object
            required: [room, life, message, snippet]
            properties:
              room: {$ref: "#/components/schemas/RoomName"}
              life: {type: string}
              message: {description: As in a page., $ref: "#/components/schemas/Item"}
              snippet: {description: "An excerpt, in pieces. Those at odd indexes are matches.", type: array, items: {type: string}}
        next: {description: Absent at the end., type: string}
        searched_to: {description: How far back the search has come., $ref: "#/components/schemas/Time"}
        incomplete: {description: Some rooms were left out., type: boolean}
    ok_links:
      type: object
      required: [links, expires]
      properties:
        links: {description: "By id, a path relative to the cluster's base URL. Files that you may not read are left out.", type: object, additionalProperties: {type: string}}
        expires: {$ref: "#/components/schemas/Time"}
    ok_leave:
      type: object
    ok_delete:
      type: object
    Push:
      type: object
      minProperties: 1
      maxProperties: 1
      additionalProperties: false
      properties:
        messages: {$ref: "#/components/schemas/push_messages"}
        sync: {$ref: "#/components/schemas/push_sync"}
        presence: {$ref: "#/components/schemas/push_presence"}
        signal: {$ref: "#/components/schemas/push_signal"}
        held: {$ref: "#/components/schemas/push_held"}
        rolled_back: {$ref: "#/components/schemas/push_rolled_back"}
        deleted: {$ref: "#/components/schemas/push_deleted"}
        view: {$ref: "#/components/schemas/push_view"}
        resumed: {$ref: "#/components/schemas/push_resumed"}
        moved: {$ref: "#/components/schemas/Hint"}
        redirect: {$ref: "#/components/schemas/Hint"}
    push_messages:
      type: object
      required: [room, items]
      properties:
        room: {$ref: "#/components/schemas/RoomName"}
        items: {type: array, items: {$ref: "#/components/schemas/Item"}}
    push_sync:
      type: object
      required: [room, items]
      properties:
        room: {$ref: "#/components/schemas/RoomName"}
        items: {type: array, items: {$ref: "#/components/schemas/Item"}}
    push_presence:
      type: object
      required: [room, joined, left, count]
      properties:
        room: {$ref: "#/components/schemas/RoomName"}
        joined: {type: array, items: {$ref: "#/components/schemas/Member"}}
        left: {type: array, items: {$ref: "#/components/schemas/Member"}}
        count: {$ref: "#/components/schemas/Count"}
        settled: {type: boolean}
        members: {type: array, items: {$ref: "#/components/schemas/Member"}}
    push_signal:
      type: object
      required: [room, from]
      properties:
        room: {$ref: "#/components/schemas/RoomName"}
        from: {type: string}
        data: {}
        data_b64: {type: string}
    push_held:
      type: object
      required: [room, items, expires]
      properties:
        room: {$ref: "#/components/schemas/RoomName"}
        items: {type: array, minItems: 1, items: {$ref: "#/components/schemas/HeldItem"}}
        expires: {$ref: "#/components/schemas/Time"}
    push_rolled_back:
      type: object
      required: [room, ids]
      properties:
        room: {$ref: "#/components/schemas/RoomName"}
        ids: {type: array, items: {$ref: "#/components/schemas/Uuid"}}
    push_view:
      type: object
      required: [room]
      properties:
        room: {$ref: "#/components/schemas/RoomName"}
        view: {type: string}
        args: {description: As in the command.}
        value: {description: Any JSON value.}
        changes: {description: "With `compact`: the fields of a summary that differ from the watch's previous push, with `null` for one that has disappeared.", type: object}
        error: {$ref: "#/components/schemas/Error"}
      oneOf: [{required: [view, value]}, {required: [changes]}, {required: [view, error]}]
    push_resumed:
      type: object
      required: [room, owner, epoch]
      properties:
        room: {$ref: "#/components/schemas/RoomName"}
        owner: {type: integer}
        epoch: {type: integer}
    push_deleted:
      type: object
      required: [room, life]
      properties:
        room: {$ref: "#/components/schemas/RoomName"}
        life: {$ref: "#/components/schemas/Life"}
