openapi: 3.1.0
info:
  title: Roomkeeper, plain HTTP
  version: "1"
  summary: Rooms over plain HTTP. For WebSockets see asyncapi.yaml.
  description: >
    Any node takes any request. A node that does not own the room answers `307` with the owner's URL, or relays the request if
    it has `?route=proxy`, an `Origin` or an `Authorization` header. A cluster with keys needs a token for everything but health.
    An unknown query parameter is answered 400. docs/protocol.md explains each command.
    Later releases add fields to replies and events, so let your client skip unknown ones.
  license: {name: Apache-2.0, identifier: Apache-2.0}
servers:
  - url: http://127.0.0.1:7700
security:
  - {}
  - token: []
tags:
  - {name: rooms}
  - {name: messages}
  - {name: grants}
  - {name: conversations}
  - {name: files}
  - {name: cursors}
  - {name: proofs}
  - {name: sessions}
  - {name: cluster}
  - {name: streams, description: Live messages without a WebSocket. See events.md.}
  - {name: admin, description: The routes of the admin port. `x-role` is the least role that each one needs.}
  - {name: webhooks, description: The requests that nodes send to your backend.}
paths:
  /v1/rooms:
    get:
      operationId: rooms
      tags: [rooms]
      summary: Lists rooms by name.
      parameters:
        - {name: prefix, in: query, description: Only names with this beginning., schema: {type: string, maxLength: 128}}
        - {name: after, in: query, description: Only names after this one., schema: {type: string, maxLength: 128}}
        - {name: limit, in: query, schema: {type: integer, format: int64, minimum: 1, maximum: 1000, default: 100}}
        - {name: page, in: query, description: Adds this many of each room's first messages., schema: {type: integer, format: int64, minimum: 0, maximum: 100}}
        - {name: partial, in: query, description: "Leaves out shards without an owner, and then answers `incomplete`.", schema: {type: boolean, default: false}}
        - {name: granted, in: query, description: Only rooms where the user has a grant., schema: {type: boolean, default: false}}
        - {name: consumer, in: query, description: Adds each room's `unread` for this consumer., schema: {$ref: "#/components/schemas/Consumer"}}
        - {name: last, in: query, description: Adds each room's `last` message., schema: {type: boolean, default: false}}
      responses:
        "200":
          description: One page, possibly empty. `next` is the `after` of the next page, and is absent at the end.
          content:
            application/json:
              schema:
                type: object
                required: [rooms]
                properties:
                  rooms: {type: array, items: {$ref: "#/components/schemas/RoomSummary"}}
                  incomplete: {description: A partial list has left out some shards., type: boolean}
                  next: {type: string, maxLength: 128}
        default: {$ref: "#/components/responses/Refused"}
  /v1/rooms/{room}:
    parameters:
      - {$ref: "#/components/parameters/room"}
      - {$ref: "#/components/parameters/life"}
    get:
      operationId: room
      tags: [rooms]
      summary: Returns one room.
      responses:
        "200":
          description: The room, as its owner knows it.
          content:
            application/json:
              schema: {$ref: "#/components/schemas/Room"}
        "307": {$ref: "#/components/responses/Elsewhere"}
        default: {$ref: "#/components/responses/Refused"}
    put:
      operationId: create
      tags: [rooms]
      summary: Creates a room.
      requestBody:
        content:
          application/json:
            schema: {$ref: "#/components/schemas/Create"}
      responses:
        "200":
          description: With `if_missing`, the room existed.
          content:
            application/json:
              schema: {$ref: "#/components/schemas/Created"}
        "201":
          description: The room was created.
          content:
            application/json:
              schema: {$ref: "#/components/schemas/Created"}
        "307": {$ref: "#/components/responses/Elsewhere"}
        default: {$ref: "#/components/responses/Refused"}
    patch:
      operationId: setOptions
      tags: [rooms]
      summary: Changes a room's limits, and deletes the messages beyond them.
      requestBody:
        required: true
        content:
          application/json:
            schema: {$ref: "#/components/schemas/OptionsChange"}
      responses:
        "200":
          description: All options of the room.
          content:
            application/json:
              schema: {$ref: "#/components/schemas/ChangedOptions"}
        "307": {$ref: "#/components/responses/Elsewhere"}
        default: {$ref: "#/components/responses/Refused"}
    delete:
      operationId: delete
      tags: [rooms]
      summary: Deletes a room with its messages, cursors, holds and grants.
      responses:
        "200": {$ref: "#/components/responses/Done"}
        "307": {$ref: "#/components/responses/Elsewhere"}
        default: {$ref: "#/components/responses/Refused"}
  /v1/rooms/{room}/deletions:
    parameters:
      - {$ref: "#/components/parameters/room"}
      - {$ref: "#/components/parameters/life"}
    get:
      operationId: deletions
      tags: [rooms]
      summary: Counts what these limits would delete, and changes nothing. Requires `manage` and `delete`.
      parameters:
        - {name: retain_ms, in: query, schema: {type: integer, format: int64, minimum: 1, maximum: 9007199254740991}}
        - {name: retain_messages, in: query, schema: {type: integer, format: int64, minimum: 1, maximum: 9007199254740991}}
        - {name: retain_bytes, in: query, schema: {type: integer, format: int64, minimum: 1, maximum: 9007199254740991}}
      responses:
        "200":
          description: The count at this moment.
          content:
            application/json:
              schema:
                type: object
                required: [messages, items, partial]
                properties:
                  messages: {type: integer, format: int64, description: The messages that people see.}
                  items: {type: integer, format: int64, description: "All items, including edits, reactions and grants."}
                  partial: {type: boolean, description: "Counting stopped early, so more may go."}
        "307": {$ref: "#/components/responses/Elsewhere"}
        default: {$ref: "#/components/responses/Refused"}
  /v1/rooms/{room}/rows:
    parameters:
      - {$ref: "#/components/parameters/room"}
      - {$ref: "#/components/parameters/life"}
    get:
      operationId: rows
      tags: [rooms]
      summary: Reads the rows of a room's app. Requires the role `admin`.
      parameters:
        - {name: table, in: query, schema: {type: string}}
        - {name: after, in: query, description: "`next` of the previous page.", schema: {type: string}}
        - {name: limit, in: query, schema: {type: integer, format: int64, minimum: 1, maximum: 1000, default: 100}}
      responses:
        "200":
          description: Rows sorted by table and key. The last page is empty, and has no `next`.
          content:
            application/json:
              schema:
                type: object
                required: [rows]
                properties:
                  rows:
                    type: array
                    items:
                      type: object
                      required: [table, key, value]
                      properties: {table: {type: string}, key: {type: string}, value: {}}
                  next: {type: string}
                  timers:
                    type: array
                    description: The room's next timers, the earliest first. Empty on later pages.
                    items:
                      type: object
                      required: [key, at, event]
                      properties: {key: {type: string}, at: {type: integer, format: int64, description: Unix time in milliseconds.}, event: {}}
                  more_timers: {type: boolean}
        "307": {$ref: "#/components/responses/Elsewhere"}
        default: {$ref: "#/components/responses/Refused"}
  /v1/rooms/{room}/export:
    parameters:
      - {$ref: "#/components/parameters/room"}
      - {$ref: "#/components/parameters/life"}
    get:
      operationId: export
      tags: [rooms]
      summary: Streams the whole room as of one moment. Requires the role `admin`.
      responses:
        "200":
          description: JSON Lines, as export.md describes them. The last line is `end`.
          content: {application/x-ndjson: {schema: {type: string, format: binary}}}
        "307": {$ref: "#/components/responses/Elsewhere"}
        default: {$ref: "#/components/responses/Refused"}
  /v1/rooms/{room}/import:
    parameters:
      - {$ref: "#/components/parameters/room"}
    post:
      operationId: import
      tags: [rooms]
      summary: Creates the room from an export, all of it or nothing. Requires the role `admin`.
      parameters:
        - {name: replace, in: query, description: Delete an existing room once the import is complete., schema: {type: boolean, default: false}}
        - {name: append, in: query, description: "Add what an existing room lacks, in steps: see export.md. Needs `manage`, and excludes `replace`.", schema: {type: boolean, default: false}}
        - name: grants
          in: query
          description: The grants of the exported room today, or those in the export. The default is `saved` for a copy under a new name or a file from another system, and otherwise `current`.
          schema: {type: string, enum: [current, saved]}
      requestBody:
        required: true
        content:
          application/x-ndjson: {schema: {type: string, format: binary}}
          application/octet-stream: {schema: {type: string, format: binary}}
      responses:
        "200":
          description: The room exists. Its life is new, unless the file was appended.
          content:
            application/json:
              schema:
                type: object
                required: [room, life, messages]
                properties:
                  room: {$ref: "#/components/schemas/RoomName"}
                  life: {type: string}
                  messages: {type: integer, format: int64, minimum: 0}
                  changed_options: {description: The `access` and the limits of retention that the cluster's settings have given the room in place of the file's., $ref: "#/components/schemas/Options"}
                  known: {type: integer, format: int64, minimum: 0, description: "The messages that an append has skipped, because the room had them."}
                  changed_grants: {type: integer, format: int64, minimum: 0, description: How many changes of grants an append has made.}
                  left_out: {type: object, description: "How many lines were not stored as they are, by their kind. `expired` counts the messages that are too old for the room's retention.", additionalProperties: {type: integer, format: int64, minimum: 1}}
                  kept_removals: {type: boolean, description: Whether the removals since the export were applied. False only while a node runs an earlier release.}
                  unsorted_line: {type: integer, format: int64, minimum: 1, description: The first line whose message is older than the one before it. Absent if the times are in order.}
        default: {$ref: "#/components/responses/Refused"}
  /v1/rooms/{room}/messages:
    parameters:
      - {$ref: "#/components/parameters/room"}
      - {$ref: "#/components/parameters/life"}
    get:
      operationId: history
      tags: [messages]
      summary: Reads stored messages.
      parameters:
        - {name: from, in: query, description: "An offset, `beginning` or `latest`.", schema: {type: string, pattern: "^([1-9][0-9]{0,14}|beginning|latest)$"}}
        - {name: to, in: query, description: The last offset; needs `from`., schema: {type: integer, format: int64, minimum: 1, maximum: 9007199254740991}}
        - {name: last, in: query, description: "The newest messages, this many. Not together with `from` or `to`.", schema: {type: integer, format: int64, minimum: 1, maximum: 9007199254740991}}
        - {name: limit, in: query, schema: {type: integer, format: int64, minimum: 1, maximum: 1000, default: 100}}
        - {name: current, in: query, description: "Reads a page of messages in their latest state: see reading.md. `latest`, `direction` and `only` need it.", schema: {type: boolean, default: false}}
        - {name: id, in: query, description: Starts a page at this message., schema: {$ref: "#/components/schemas/Uuid"}}
        - {name: time, in: query, description: Starts a page at this time., schema: {$ref: "#/components/schemas/Time"}}
        - {name: ref, in: query, description: Reads a page of this message's thread., schema: {$ref: "#/components/schemas/Uuid"}}
        - {name: direction, in: query, schema: {type: string, enum: [forward, backward, around]}}
        - {name: only, in: query, schema: {type: string, enum: [roots, reactions]}}
        - {name: threads, in: query, description: Counts the `unread_replies` of each message of a page., schema: {type: boolean, default: false}}
      responses:
        "200":
          description: Messages in offset order. `next` is the `from` of the next page.
          content:
            application/json:
              schema:
                type: object
                required: [items, next]
                properties:
                  items: {type: array, items: {$ref: "#/components/schemas/Item"}}
                  next: {$ref: "#/components/schemas/Offset"}
                  previous: {description: Where to read backward from., $ref: "#/components/schemas/Offset"}
                  head: {description: A page reflects all items below this offset., $ref: "#/components/schemas/Offset"}
                  life: {type: string}
        "307": {$ref: "#/components/responses/Elsewhere"}
        default: {$ref: "#/components/responses/Refused"}
    post:
      operationId: publish
      tags: [messages]
      summary: Stores messages, all or none. `200` means that they are synced to the disks of a majority of the replicas.
      parameters:
        - {name: user, in: query, description: "The sender, in a cluster without tokens.", schema: {type: string, minLength: 1, maxLength: 128}}
      requestBody:
        required: true
        content:
          application/json:
            schema: {$ref: "#/components/schemas/Publish"}
      responses:
        "200":
          description: The messages' offsets.
          content:
            application/json:
              schema: {$ref: "#/components/schemas/Published"}
        "307": {$ref: "#/components/responses/Elsewhere"}
        default: {$ref: "#/components/responses/Refused"}
  /v1/rooms/{room}/edit:
    parameters:
      - {$ref: "#/components/parameters/room"}
      - {$ref: "#/components/parameters/life"}
    post:
      operationId: edit
      tags: [messages]
      summary: Appends new content for messages, all or none. Only their author may, unless the room has an app.
      requestBody:
        required: true
        content:
          application/json:
            schema: {$ref: "#/components/schemas/Edit"}
      responses:
        "200":
          description: The edits' offsets.
          content:
            application/json:
              schema: {$ref: "#/components/schemas/Published"}
        "307": {$ref: "#/components/responses/Elsewhere"}
        default: {$ref: "#/components/responses/Refused"}
  /v1/rooms/{room}/redact:
    parameters:
      - {$ref: "#/components/parameters/room"}
      - {$ref: "#/components/parameters/life"}
    post:
      operationId: redact
      tags: [messages]
      summary: Removes the content of messages and of their edits on every replica, all or none.
      requestBody:
        required: true
        content:
          application/json:
            schema: {$ref: "#/components/schemas/Redact"}
      responses:
        "200":
          description: The redactions' offsets.
          content:
            application/json:
              schema: {$ref: "#/components/schemas/Published"}
        "307": {$ref: "#/components/responses/Elsewhere"}
        default: {$ref: "#/components/responses/Refused"}
  /v1/rooms/{room}/grant:
    parameters:
      - {$ref: "#/components/parameters/room"}
      - {$ref: "#/components/parameters/life"}
    post:
      operationId: grant
      tags: [grants]
      summary: Sets a user's actions in a room with the access `granted`. Needs `manage`.
      requestBody:
        required: true
        content:
          application/json:
            schema: {$ref: "#/components/schemas/Grant"}
      responses:
        "200":
          description: The grant is in effect.
          content:
            application/json:
              schema: {$ref: "#/components/schemas/GrantChanged"}
        "307": {$ref: "#/components/responses/Elsewhere"}
        default: {$ref: "#/components/responses/Refused"}
  /v1/rooms/{room}/revoke:
    parameters:
      - {$ref: "#/components/parameters/room"}
      - {$ref: "#/components/parameters/life"}
    post:
      operationId: revoke
      tags: [grants]
      summary: Removes a user's grant. Needs `manage`, unless it is your own.
      requestBody:
        required: true
        content:
          application/json:
            schema: {$ref: "#/components/schemas/Revoke"}
      responses:
        "200":
          description: The user has no grant.
          content:
            application/json:
              schema: {$ref: "#/components/schemas/GrantChanged"}
        "307": {$ref: "#/components/responses/Elsewhere"}
        default: {$ref: "#/components/responses/Refused"}
  /v1/users/{user}/rooms/{room}:
    parameters:
      - {name: user, in: path, required: true, schema: {$ref: "#/components/schemas/User"}}
      - {$ref: "#/components/parameters/room"}
    delete:
      operationId: leaveRoom
      tags: [grants]
      summary: Lets a user leave. A last manager gets a successor, or takes the room along if no other member is left. Needs `manage`, unless you are that user.
      responses:
        "200":
          description: The user is no member, or there is no such room.
          content:
            application/json:
              schema: {type: object}
        "307": {$ref: "#/components/responses/Elsewhere"}
        default: {$ref: "#/components/responses/Refused"}
  /v1/direct:
    post:
      operationId: direct
      tags: [conversations]
      summary: Opens the private conversation of two users. Needs `create` and `manage` for its room.
      requestBody:
        required: true
        content:
          application/json:
            schema:
              type: object
              required: [user, other]
              additionalProperties: false
              properties:
                user: {$ref: "#/components/schemas/User"}
                other: {$ref: "#/components/schemas/User"}
                prefix: {description: What the room's name begins with., type: string, maxLength: 96, default: "dm:"}
                meta: {$ref: "#/components/schemas/Meta"}
      responses:
        "200":
          description: The room, in which `user` is a member.
          content:
            application/json:
              schema:
                type: object
                required: [room]
                properties:
                  room: {$ref: "#/components/schemas/RoomName"}
        "307": {$ref: "#/components/responses/Elsewhere"}
        default: {$ref: "#/components/responses/Refused"}
  /v1/rooms/{room}/grants:
    parameters:
      - {$ref: "#/components/parameters/room"}
      - {$ref: "#/components/parameters/life"}
    get:
      operationId: grants
      tags: [grants]
      summary: Lists a room's grants by user.
      parameters:
        - {name: after, in: query, description: The `next` of the previous page., schema: {$ref: "#/components/schemas/User"}}
        - {name: limit, in: query, schema: {type: integer, format: int64, minimum: 1, maximum: 1000, default: 100}}
      responses:
        "200":
          description: One page. `next` is absent at the end.
          content:
            application/json:
              schema:
                type: object
                required: [grants]
                properties:
                  grants:
                    type: array
                    items:
                      type: object
                      required: [user, actions, since]
                      properties:
                        user: {$ref: "#/components/schemas/User"}
                        actions: {$ref: "#/components/schemas/Actions"}
                        since: {description: The first offset that the user may read., $ref: "#/components/schemas/Offset"}
                        restricted_until: {description: Only while a restriction lasts. Only managers and the user see it., $ref: "#/components/schemas/Time"}
                  next: {$ref: "#/components/schemas/User"}
        "307": {$ref: "#/components/responses/Elsewhere"}
        default: {$ref: "#/components/responses/Refused"}
  /v1/rooms/{room}/describe:
    parameters:
      - {$ref: "#/components/parameters/room"}
      - {$ref: "#/components/parameters/life"}
    post:
      operationId: describe
      tags: [conversations]
      summary: Changes a room's `meta` or `receipts`. Needs `manage`.
      requestBody:
        required: true
        content:
          application/json:
            schema: {$ref: "#/components/schemas/Describe"}
      responses:
        "200": {$ref: "#/components/responses/Done"}
        "307": {$ref: "#/components/responses/Elsewhere"}
        default: {$ref: "#/components/responses/Refused"}
  /v1/rooms/{room}/notify:
    parameters:
      - {$ref: "#/components/parameters/room"}
      - {$ref: "#/components/parameters/life"}
    post:
      operationId: notify
      tags: [conversations]
      summary: Replaces a user's notification setting in a room.
      requestBody:
        required: true
        content:
          application/json:
            schema: {$ref: "#/components/schemas/Notify"}
      responses:
        "200":
          description: The setting.
          content:
            application/json:
              schema: {$ref: "#/components/schemas/NotifySetting"}
        "307": {$ref: "#/components/responses/Elsewhere"}
        default: {$ref: "#/components/responses/Refused"}
  /v1/rooms/{room}/restrict:
    parameters:
      - {$ref: "#/components/parameters/room"}
      - {$ref: "#/components/parameters/life"}
    post:
      operationId: restrict
      tags: [conversations]
      summary: Keeps a user from writing until a time. Needs `manage`.
      requestBody:
        required: true
        content:
          application/json:
            schema: {$ref: "#/components/schemas/Restrict"}
      responses:
        "200": {$ref: "#/components/responses/Done"}
        "307": {$ref: "#/components/responses/Elsewhere"}
        default: {$ref: "#/components/responses/Refused"}
  /v1/unread:
    post:
      operationId: unread
      tags: [conversations]
      summary: Counts what users have not read in their granted rooms.
      requestBody:
        content:
          application/json:
            schema: {$ref: "#/components/schemas/Unread"}
      responses:
        "200":
          description: A badge for each user.
          content:
            application/json:
              schema: {$ref: "#/components/schemas/Badges"}
        default: {$ref: "#/components/responses/Refused"}
  /v1/rooms/{room}/notifications:
    parameters:
      - {$ref: "#/components/parameters/room"}
      - {$ref: "#/components/parameters/life"}
    post:
      operationId: notifications
      tags: [conversations]
      summary: Tells whom a message still notifies, and changes nothing. Requires `subscribe`, and for other users `manage`.
      requestBody:
        required: true
        content:
          application/json:
            schema:
              type: object
              required: [offset]
              additionalProperties: false
              properties:
                offset: {$ref: "#/components/schemas/Offset"}
                users: {description: "By default, the asker.", type: array, maxItems: 100, items: {$ref: "#/components/schemas/User"}}
      responses:
        "200":
          description: The users whom it notifies. If there are none, `completed`, `message` and `meta` are missing.
          content:
            application/json:
              schema:
                type: object
                required: [users]
                properties:
                  users:
                    type: object
                    additionalProperties:
                      type: object
                      required: [unread, mentions, badge]
                      properties:
                        unread: {type: integer, format: int64}
                        mentions: {type: integer, format: int64}
                        badge: {type: integer, format: int64, description: What the room adds to the user's badge.}
                  replacements:
                    description: For the other users, an older message that notifies them instead.
                    type: object
                    additionalProperties:
                      type: object
                      required: [offset, reason]
                      properties:
                        offset: {$ref: "#/components/schemas/Offset"}
                        reason: {type: string, enum: [mention, reply, message]}
                  completed: {$ref: "#/components/schemas/Offset"}
                  message: {$ref: "#/components/schemas/Item"}
                  meta: {$ref: "#/components/schemas/Meta"}
        "307": {$ref: "#/components/responses/Elsewhere"}
        default: {$ref: "#/components/responses/Refused"}
  /v1/users/{user}:
    parameters:
      - {name: user, in: path, required: true, schema: {$ref: "#/components/schemas/User"}}
    get:
      operationId: showUser
      tags: [conversations]
      summary: Shows whom a user has blocked, and whether the user is locked out.
      responses:
        "200":
          description: What the cluster knows of the user.
          content:
            application/json:
              schema: {$ref: "#/components/schemas/UserState"}
        "307": {$ref: "#/components/responses/Elsewhere"}
        default: {$ref: "#/components/responses/Refused"}
  /v1/users/{user}/blocks/{other}:
    parameters:
      - {name: user, in: path, required: true, schema: {$ref: "#/components/schemas/User"}}
      - {name: other, in: path, required: true, schema: {$ref: "#/components/schemas/User"}}
    put:
      operationId: block
      tags: [conversations]
      summary: Blocks another user in all rooms. Safe to repeat.
      responses:
        "200":
          description: The list is stored.
          content:
            application/json:
              schema: {$ref: "#/components/schemas/BlockChanged"}
        "307": {$ref: "#/components/responses/Elsewhere"}
        default: {$ref: "#/components/responses/Refused"}
    delete:
      operationId: unblock
      tags: [conversations]
      summary: Removes a block. Safe to repeat.
      responses:
        "200":
          description: The list is stored.
          content:
            application/json:
              schema: {$ref: "#/components/schemas/BlockChanged"}
        "307": {$ref: "#/components/responses/Elsewhere"}
        default: {$ref: "#/components/responses/Refused"}
  /v1/rooms/{room}/search:
    parameters:
      - {$ref: "#/components/parameters/room"}
      - {$ref: "#/components/parameters/life"}
    post:
      operationId: searchRoom
      tags: [messages]
      summary: Finds messages of a room by their text.
      requestBody:
        required: true
        content:
          application/json:
            schema: {$ref: "#/components/schemas/Search"}
      responses:
        "200":
          description: One page of hits.
          content:
            application/json:
              schema: {$ref: "#/components/schemas/Hits"}
        "307": {$ref: "#/components/responses/Elsewhere"}
        default: {$ref: "#/components/responses/Refused"}
  /v1/search:
    post:
      operationId: search
      tags: [messages]
      summary: Finds messages by their text, in all rooms whose history you may read.
      requestBody:
        required: true
        content:
          application/json:
            schema: {$ref: "#/components/schemas/Search"}
      responses:
        "200":
          description: One page of hits.
          content:
            application/json:
              schema: {$ref: "#/components/schemas/Hits"}
        default: {$ref: "#/components/responses/Refused"}
  /v1/rooms/{room}/uploads:
    parameters:
      - {$ref: "#/components/parameters/room"}
      - {$ref: "#/components/parameters/life"}
      - {$ref: "#/components/parameters/tus"}
    post:
      operationId: createUpload
      tags: [files]
      summary: Creates an upload by tus 1.0. Any node serves uploads and downloads without a redirect.
      description: The body may have the first bytes, as `application/offset+octet-stream`.
      parameters:
        - {name: Upload-Length, in: header, required: true, schema: {type: integer, format: int64, minimum: 0}}
        - {name: Upload-Metadata, in: header, description: "The key `id`, a UUID's text in base64, makes the request idempotent. Other keys are ignored.", schema: {type: string}}
      responses:
        "201":
          description: The upload exists.
          headers:
            Location: {description: "`uploads/{id}`, with the request's query.", required: true, schema: {type: string}}
            Upload-Offset: {$ref: "#/components/headers/UploadOffset"}
            Upload-Length: {$ref: "#/components/headers/UploadLength"}
            Upload-Expires: {$ref: "#/components/headers/UploadExpires"}
        default: {$ref: "#/components/responses/Refused"}
  /v1/rooms/{room}/uploads/{id}:
    parameters:
      - {$ref: "#/components/parameters/room"}
      - {$ref: "#/components/parameters/file"}
      - {$ref: "#/components/parameters/life"}
      - {$ref: "#/components/parameters/tus"}
    head:
      operationId: upload
      tags: [files]
      summary: Returns the offset at which to continue.
      responses:
        "200": {$ref: "#/components/responses/Progress"}
        default: {$ref: "#/components/responses/RefusedHead"}
    patch:
      operationId: appendUpload
      tags: [files]
      summary: Adds bytes to an upload. After an error, some of them may be stored.
      description: The body has the bytes, as `application/offset+octet-stream`. Any other type is answered 415.
      parameters:
        - {name: Upload-Offset, in: header, required: true, description: The upload's current offset., schema: {type: integer, format: int64, minimum: 0}}
      responses:
        "204": {$ref: "#/components/responses/Progress"}
        default: {$ref: "#/components/responses/Refused"}
    delete:
      operationId: deleteUpload
      tags: [files]
      summary: Removes an upload that is not attached.
      responses:
        "204": {description: It is removed.}
        default: {$ref: "#/components/responses/Refused"}
  /v1/rooms/{room}/files/{id}:
    parameters:
      - {$ref: "#/components/parameters/room"}
      - {$ref: "#/components/parameters/file"}
      - {$ref: "#/components/parameters/life"}
      - {name: ticket, in: query, description: From a link. It replaces the token., schema: {type: string}}
      - {name: download, in: query, description: "`1` makes browsers save the file.", schema: {type: integer, format: int64, enum: [0, 1], default: 0}}
      - {name: If-None-Match, in: header, schema: {type: string}}
    get:
      operationId: download
      tags: [files]
      summary: Reads a message's file or thumbnail.
      parameters:
        - {name: Range, in: header, description: One range of bytes. Anything else gets the whole file., schema: {type: string}}
        - {name: If-Range, in: header, schema: {type: string}}
      responses:
        "200":
          description: The file. Only some pictures, audio and video have their stated type; other files are `application/octet-stream`.
          content: {"*/*": {schema: {type: string, format: binary}}}
        "206":
          description: The range.
          content: {"*/*": {schema: {type: string, format: binary}}}
        "304": {description: The file has this `ETag`.}
        default: {$ref: "#/components/responses/Refused"}
    head:
      operationId: file
      tags: [files]
      summary: Returns the headers of a download.
      responses:
        "200": {description: You may read the file.}
        "304": {description: The file has this `ETag`.}
        default: {$ref: "#/components/responses/RefusedHead"}
  /v1/rooms/{room}/links:
    parameters:
      - {$ref: "#/components/parameters/room"}
      - {$ref: "#/components/parameters/life"}
    post:
      operationId: links
      tags: [files]
      summary: Returns links that download files without a token, for up to an hour.
      requestBody:
        required: true
        content:
          application/json:
            schema:
              type: object
              required: [files]
              properties:
                files: {description: Files or thumbnails., type: array, minItems: 1, maxItems: 100, items: {$ref: "#/components/schemas/Uuid"}}
      responses:
        "200":
          description: Files that you may not read are left out.
          content:
            application/json:
              schema:
                type: object
                required: [links, expires]
                properties:
                  links: {description: "By id, a path relative to the cluster's base URL.", type: object, additionalProperties: {type: string}}
                  expires: {$ref: "#/components/schemas/Time"}
        "307": {$ref: "#/components/responses/Elsewhere"}
        default: {$ref: "#/components/responses/Refused"}
  /v1/rooms/{room}/confirm:
    parameters:
      - {$ref: "#/components/parameters/room"}
      - {$ref: "#/components/parameters/life"}
    post:
      operationId: confirm
      tags: [messages]
      summary: Appends held messages. Only their sender may.
      requestBody: {$ref: "#/components/requestBodies/Hold"}
      responses:
        "200":
          description: One offset for each id, in the same order.
          content:
            application/json:
              schema: {$ref: "#/components/schemas/HoldOffsets"}
        "307": {$ref: "#/components/responses/Elsewhere"}
        default: {$ref: "#/components/responses/Refused"}
  /v1/rooms/{room}/rollback:
    parameters:
      - {$ref: "#/components/parameters/room"}
      - {$ref: "#/components/parameters/life"}
    post:
      operationId: rollback
      tags: [messages]
      summary: Drops held messages. Only their sender may.
      requestBody: {$ref: "#/components/requestBodies/Hold"}
      responses:
        "200":
          description: They are dropped.
          content:
            application/json:
              schema: {$ref: "#/components/schemas/HoldOffsets"}
        "307": {$ref: "#/components/responses/Elsewhere"}
        default: {$ref: "#/components/responses/Refused"}
  /v1/rooms/{room}/signal:
    parameters:
      - {$ref: "#/components/parameters/room"}
      - {$ref: "#/components/parameters/life"}
    post:
      operationId: signal
      tags: [messages]
      summary: Sends data to everybody who has joined at the moment. It is not stored.
      requestBody:
        required: true
        content:
          application/json:
            schema:
              type: object
              properties:
                data: {description: Any JSON value., $ref: "#/components/schemas/Data"}
                data_b64: {type: string, contentEncoding: base64}
      responses:
        "200": {$ref: "#/components/responses/Done"}
        "307": {$ref: "#/components/responses/Elsewhere"}
        default: {$ref: "#/components/responses/Refused"}
  /v1/rooms/{room}/presence:
    parameters:
      - {$ref: "#/components/parameters/room"}
      - {$ref: "#/components/parameters/life"}
    get:
      operationId: presence
      tags: [rooms]
      summary: Lists the members of a room.
      parameters:
        - {name: after, in: query, description: The `next` of the previous page., schema: {type: string, minLength: 1, maxLength: 385}}
      responses:
        "200":
          description: Members by user and device. `next` is the `after` of the next page, and is absent at the end.
          content:
            application/json:
              schema:
                type: object
                required: [members]
                properties:
                  members: {type: array, items: {$ref: "#/components/schemas/Member"}}
                  next: {type: string}
        "307": {$ref: "#/components/responses/Elsewhere"}
        default: {$ref: "#/components/responses/Refused"}
  /v1/rooms/{room}/views/{view}:
    parameters:
      - {$ref: "#/components/parameters/room"}
      - {$ref: "#/components/parameters/life"}
      - {name: view, in: path, required: true, description: "Its name in the room's app.", schema: {type: string, minLength: 1, maxLength: 128}}
    get:
      operationId: view
      tags: [rooms]
      summary: Returns a view of the room's app, as it is now.
      parameters:
        - {name: args, in: query, description: "What it is computed for: the text of a JSON value.", schema: {type: string, maxLength: 4096}}
        - {name: user, in: query, description: "For `~cluster:summary`: whose summary it is, if not your own. With tokens, it needs `manage`.", schema: {type: string, minLength: 1, maxLength: 128}}
      responses:
        "200":
          description: The view's value.
          content:
            application/json:
              schema:
                type: object
                required: [value]
                properties:
                  value: {description: Any JSON value.}
        "307": {$ref: "#/components/responses/Elsewhere"}
        default: {$ref: "#/components/responses/Refused"}
  /v1/rooms/{room}/cursors:
    parameters:
      - {$ref: "#/components/parameters/room"}
      - {$ref: "#/components/parameters/life"}
    post:
      operationId: commit
      tags: [cursors]
      summary: Moves a consumer's cursor. Each user has consumers of its own.
      requestBody:
        required: true
        content:
          application/json:
            schema:
              type: object
              required: [consumer, offset]
              properties:
                consumer: {$ref: "#/components/schemas/Consumer"}
                offset: {type: integer, format: int64, minimum: 0, maximum: 9007199254740991}
                reset: {type: boolean, description: "Sets the cursor to exactly this offset, also back. 0 removes it. Needs the action `manage`."}
                user: {type: string, description: "Whose consumer it is, if not your own. Needs the action `manage`."}
                lazy: {type: boolean, description: "Allows the node to wait up to 250 ms for a log entry that it can share. For read marks."}
      responses:
        "200":
          description: The cursor's position.
          content:
            application/json:
              schema:
                type: object
                required: [committed]
                properties:
                  committed: {type: integer, format: int64, minimum: 0}
        "307": {$ref: "#/components/responses/Elsewhere"}
        default: {$ref: "#/components/responses/Refused"}
  /v1/rooms/{room}/cursors/{consumer}:
    parameters:
      - {$ref: "#/components/parameters/room"}
      - {name: consumer, in: path, required: true, schema: {$ref: "#/components/schemas/Consumer"}}
      - {$ref: "#/components/parameters/life"}
    get:
      operationId: cursor
      tags: [cursors]
      summary: Returns a consumer's cursor.
      parameters:
        - {name: user, in: query, description: "Whose consumer it is, if not your own. Needs the action `manage`.", schema: {type: string, minLength: 1, maxLength: 128}}
      responses:
        "200":
          description: The cursor (0 if there is none), and its backlog. For the consumer `read`, all that is unread for the user.
          content:
            application/json:
              schema:
                type: object
                required: [committed, unread]
                properties:
                  committed: {type: integer, format: int64, minimum: 0}
                  unread: {type: integer, format: int64, minimum: 0}
        "307": {$ref: "#/components/responses/Elsewhere"}
        default: {$ref: "#/components/responses/Refused"}
  /v1/rooms/{room}/checkpoint:
    parameters:
      - {$ref: "#/components/parameters/room"}
      - {$ref: "#/components/parameters/life"}
    get:
      operationId: checkpoint
      tags: [proofs]
      summary: Returns the size and root hash of a room's log, signed. Only for rooms with the option `proofs`.
      responses:
        "200":
          description: A signed note, see https://c2sp.org/tlog-checkpoint.
          content:
            text/plain:
              schema: {type: string}
              example: |
                roomkeeper/0191d2c4-7a10-7a3e-9d51-1c1f6a0b7e11/ledger/7-12c-1
                3
                CsUYapGGPo4dkMgIAUqom/Xajj7h2fB2MPA3j2jxq2I=

                — roomkeeper/0191d2c4-7a10-7a3e-9d51-1c1f6a0b7e11 Az3grlgtzPICa5OS8npVmf1Myq/5IZniMp+ZJurmRDeOoRDe4URYN7u5/Zhcyv2q1gGzGku9nTo+zyWE+xeMcTOAYQ8=
        "307": {$ref: "#/components/responses/Elsewhere"}
        default: {$ref: "#/components/responses/Refused"}
  /v1/rooms/{room}/proofs:
    parameters:
      - {$ref: "#/components/parameters/room"}
      - {$ref: "#/components/parameters/life"}
    get:
      operationId: proofs
      tags: [proofs]
      summary: Proves that messages are in a room's log.
      parameters:
        - {name: from, in: query, description: The first offset; the default is the first message kept., schema: {$ref: "#/components/schemas/Offset"}}
        - {name: limit, in: query, schema: {type: integer, format: int64, minimum: 1, maximum: 250, default: 100}}
        - {name: size, in: query, description: That of the checkpoint; the default is the present one., schema: {type: integer, format: int64, minimum: 1, maximum: 9007199254740991}}
      responses:
        "200":
          description: Messages in offset order, as they were hashed, and their proofs (RFC 6962, 2.1.1).
          content:
            application/json:
              schema:
                type: object
                required: [items]
                properties:
                  items:
                    type: array
                    items:
                      type: object
                      required: [offset, proof]
                      properties:
                        offset: {$ref: "#/components/schemas/Offset"}
                        message: {description: One line of JSON. Absent if the message was trimmed or redacted., type: string}
                        proof: {$ref: "#/components/schemas/Proof"}
        "307": {$ref: "#/components/responses/Elsewhere"}
        default: {$ref: "#/components/responses/Refused"}
  /v1/rooms/{room}/consistency:
    parameters:
      - {$ref: "#/components/parameters/room"}
      - {$ref: "#/components/parameters/life"}
    get:
      operationId: consistency
      tags: [proofs]
      summary: Proves that a room's log has all that it had at an earlier size.
      parameters:
        - {name: from, in: query, required: true, description: The earlier size., schema: {type: integer, format: int64, minimum: 1, maximum: 9007199254740991}}
        - {name: to, in: query, description: The later size; the default is the present one., schema: {type: integer, format: int64, minimum: 1, maximum: 9007199254740991}}
      responses:
        "200":
          description: The proof (RFC 6962, 2.1.2).
          content:
            application/json:
              schema:
                type: object
                required: [proof]
                properties:
                  proof: {$ref: "#/components/schemas/Proof"}
        "307": {$ref: "#/components/responses/Elsewhere"}
        default: {$ref: "#/components/responses/Refused"}
  /v1/proof-keys:
    get:
      operationId: proofKeys
      tags: [proofs]
      summary: Returns the public keys of checkpoints.
      responses:
        "200":
          description: Verifier keys, see https://c2sp.org/signed-note. The present one is the last; none until an operator enables proofs.
          content:
            application/json:
              schema:
                type: object
                required: [keys]
                properties:
                  keys: {type: array, items: {type: string}}
        default: {$ref: "#/components/responses/Refused"}
  /v1/sessions/{kind}:
    parameters:
      - {name: kind, in: path, required: true, description: The app., schema: {type: string, pattern: "^[A-Za-z0-9._-]{1,64}$"}}
      - {$ref: "#/components/parameters/eventId"}
      - {$ref: "#/components/parameters/timeoutMs"}
    post:
      operationId: beginSession
      tags: [sessions]
      summary: Begins a session of an app with its first event.
      requestBody: {$ref: "#/components/requestBodies/Event"}
      responses:
        "201": {$ref: "#/components/responses/Begun"}
        default: {$ref: "#/components/responses/Refused"}
  /v1/session:
    parameters:
      - {$ref: "#/components/parameters/eventId"}
      - {$ref: "#/components/parameters/timeoutMs"}
    post:
      operationId: useSession
      tags: [sessions]
      summary: Publishes an event in the session whose token the request has.
      parameters:
        - {name: else, in: query, description: What to do if the session is over or does not answer., schema: {type: string, enum: [new]}}
      requestBody: {$ref: "#/components/requestBodies/Event"}
      responses:
        "200":
          description: What the app answered.
          content:
            application/json:
              schema:
                type: object
                required: [answer]
                properties: {answer: {}}
        "201": {$ref: "#/components/responses/Begun"}
        default: {$ref: "#/components/responses/Refused"}
    delete:
      operationId: endSession
      tags: [sessions]
      summary: Ends the session whose token the request has.
      responses:
        "200":
          description: The session is over.
          content:
            application/json:
              schema: {type: object}
        default: {$ref: "#/components/responses/Refused"}
  /v1/rooms/{room}/events:
    parameters:
      - {$ref: "#/components/parameters/room"}
    get:
      operationId: followRoom
      tags: [streams]
      summary: Streams a room's items.
      parameters:
        - {name: from, in: query, description: "An offset, `beginning`, `latest` or `committed`.", schema: {type: string}}
        - {name: last, in: query, description: Starts this many items before the end., schema: {type: integer, format: int64}}
        - {name: consumer, in: query, schema: {$ref: "#/components/schemas/Consumer"}}
        - {name: life, in: query, schema: {type: string}}
        - {name: ticket, in: query, description: It replaces the token., schema: {type: string}}
        - {name: Last-Event-ID, in: header, schema: {type: string}}
      responses:
        "200": {$ref: "#/components/responses/Events"}
        "204": {description: "`Last-Event-ID` is `end`."}
        default: {$ref: "#/components/responses/Refused"}
  /v1/rooms/{room}/tickets:
    parameters:
      - {$ref: "#/components/parameters/room"}
    post:
      operationId: ticket
      tags: [streams]
      summary: Exchanges a token for a ticket to the room's events.
      responses:
        "200":
          description: The ticket.
          content:
            application/json:
              schema:
                type: object
                required: [ticket, expires]
                properties:
                  ticket: {type: string}
                  expires: {$ref: "#/components/schemas/Time"}
        default: {$ref: "#/components/responses/Refused"}
  /v1/connection:
    post:
      operationId: openConnection
      tags: [streams]
      summary: Opens a connection that carries a socket's frames.
      parameters:
        - {name: poll, in: query, description: Ends the response after the first frame., schema: {type: boolean}}
      requestBody:
        description: A `hello` frame of asyncapi.yaml.
        required: true
        content:
          application/json:
            schema: {type: object, additionalProperties: true}
      responses:
        "200": {$ref: "#/components/responses/Events"}
        default: {$ref: "#/components/responses/Refused"}
    delete:
      operationId: closeConnection
      tags: [streams]
      summary: Closes a connection.
      parameters:
        - {$ref: "#/components/parameters/connection"}
      responses:
        "204": {description: It is closed.}
        default: {$ref: "#/components/responses/Refused"}
  /v1/connection/send:
    post:
      operationId: sendFrames
      tags: [streams]
      summary: Sends frames, one on each line.
      parameters:
        - {$ref: "#/components/parameters/connection"}
        - {name: seq, in: query, required: true, description: Counts these requests from 1., schema: {type: integer, format: int64}}
      requestBody:
        content: {text/plain: {schema: {type: string}}}
      responses:
        "204": {description: The replies follow as frames.}
        default: {$ref: "#/components/responses/Refused"}
  /v1/connection/poll:
    post:
      operationId: pollFrames
      tags: [streams]
      summary: Waits for the next frames.
      parameters:
        - {$ref: "#/components/parameters/connection"}
        - {name: after, in: query, required: true, description: The id of the last frame that you have., schema: {type: integer, format: int64}}
        - {name: wait_ms, in: query, description: "At most 20,000, which is the default.", schema: {type: integer, format: int64}}
      responses:
        "200": {$ref: "#/components/responses/Events"}
        default: {$ref: "#/components/responses/Refused"}
  /v1/cluster:
    get:
      operationId: cluster
      tags: [cluster]
      summary: Returns nodes and shards, enough for a client to find each room's owner by itself.
      description: The admin port serves it too, without `node`. With tokens, only a role shows internal addresses and usage.
      parameters:
        - {name: node, in: query, description: The node that is to answer. The request is relayed to it., schema: {type: integer, format: int64, minimum: 1, maximum: 4294967295}}
      responses:
        "200":
          description: The cluster, as this node knows it.
          content:
            application/json:
              schema: {$ref: "#/components/schemas/Cluster"}
        default: {$ref: "#/components/responses/Refused"}
  /v1/sign-in:
    get:
      operationId: signIn
      tags: [cluster]
      summary: Lists the identity providers at which people get a token for this cluster.
      security: [{}]
      responses:
        "200":
          description: The providers. The list is empty if there are none, or none of them answers.
          content:
            application/json:
              schema:
                type: object
                required: [providers]
                properties:
                  providers:
                    type: array
                    items:
                      type: object
                      required: [name, issuer, client_id, scope, token]
                      properties:
                        name: {type: string}
                        issuer: {type: string}
                        client_id: {type: string}
                        scope: {type: string}
                        token: {type: string, enum: [id_token, access_token]}
                        pkce: {type: boolean}
                        authorization_endpoint: {type: [string, "null"]}
                        token_endpoint: {type: [string, "null"]}
                        device_authorization_endpoint: {type: [string, "null"]}
  /v1/sign-in/{provider}/token:
    parameters:
      - {$ref: "#/components/parameters/provider"}
    post:
      operationId: signInByBrowser
      tags: [cluster]
      summary: Exchanges a code or a refresh token that a browser got of an identity provider.
      security: [{}]
      requestBody: {$ref: "#/components/requestBodies/Grant"}
      responses: &granted
        "200":
          description: What the provider answered.
          content:
            application/json:
              schema: {type: object, additionalProperties: true}
        "400":
          description: The provider refuses, and `error` is its text; or the request is not valid.
          content:
            application/json:
              schema:
                type: object
                required: [error]
                properties:
                  error: {description: A text or an object.}
                  error_description: {type: string}
        default: {$ref: "#/components/responses/Refused"}
  /v1/sign-in/{provider}/device:
    parameters:
      - {$ref: "#/components/parameters/provider"}
    post:
      operationId: beginDevice
      tags: [cluster]
      summary: Begins to sign in a program without a browser.
      security: [{}]
      responses: *granted
  /v1/sign-in/{provider}/device/token:
    parameters:
      - {$ref: "#/components/parameters/provider"}
    post:
      operationId: signInDevice
      tags: [cluster]
      summary: Exchanges the code or the refresh token of a program without a browser.
      security: [{}]
      requestBody: {$ref: "#/components/requestBodies/Grant"}
      responses: *granted
  /healthz:
    get:
      operationId: healthz
      tags: [cluster]
      summary: Answers if the process runs.
      security: [{}]
      parameters:
        - {name: waited_ms, in: query, description: "How long another request of this client has been waiting. The answer is `409` if it may be at a frozen node.", schema: {type: integer, format: int64, minimum: 0}}
      responses:
        "200": {$ref: "#/components/responses/Health"}
        default: {$ref: "#/components/responses/Refused"}
  /readyz:
    get:
      operationId: readyz
      tags: [cluster]
      summary: Says whether the node has a quorum and knows an owner for every shard.
      security: [{}]
      responses:
        "200": {$ref: "#/components/responses/Health"}
        "503": {$ref: "#/components/responses/Health"}
  /routez:
    get:
      operationId: routez
      tags: [cluster]
      summary: Says whether a balancer should send clients to the node, even if some shards have no owner.
      security: [{}]
      responses:
        "200": {$ref: "#/components/responses/Health"}
        "503": {$ref: "#/components/responses/Health"}
  /metrics:
    servers: [{url: "http://127.0.0.1:7702"}]
    get:
      operationId: metrics
      tags: [admin]
      x-role: viewer
      summary: Returns this node's metrics. On loopback it needs no token.
      responses:
        "200":
          description: The metrics.
          content: {text/plain: {schema: {type: string}}}
        default: {$ref: "#/components/responses/AdminRefused"}
  /v1/routes:
    servers: [{url: "http://127.0.0.1:7702"}]
    get:
      operationId: routes
      tags: [admin]
      x-role: viewer
      summary: Lists the admin routes.
      responses:
        "200":
          description: The routes.
          content:
            application/json:
              schema: {type: array, items: {$ref: "#/components/schemas/AdminRoute"}}
        default: {$ref: "#/components/responses/AdminRefused"}
  /v1/apps:
    servers: [{url: "http://127.0.0.1:7702"}]
    get:
      operationId: apps
      tags: [admin]
      x-role: viewer
      summary: Lists each app's versions, oldest first.
      responses:
        "200":
          description: The versions, by app.
          content:
            application/json:
              schema: {type: object, additionalProperties: {type: array, items: {$ref: "#/components/schemas/Deployment"}}}
        default: {$ref: "#/components/responses/AdminRefused"}
  /v1/apps/{app}:
    servers: [{url: "http://127.0.0.1:7702"}]
    parameters:
      - {name: app, in: path, required: true, schema: {type: string}}
    put:
      operationId: deployApp
      tags: [admin]
      x-role: operator
      summary: Deploys an app.
      parameters:
        - {$ref: "#/components/parameters/admin"}
      requestBody:
        required: true
        content:
          application/json:
            schema:
              type: object
              required: [entry, files]
              properties:
                entry: {description: The file whose default export is the app., type: string}
                files: {description: Source text by path., type: object, additionalProperties: {type: string}}
      responses:
        "200":
          description: The version that runs.
          content:
            application/json:
              schema: {$ref: "#/components/schemas/Deployed"}
        default: {$ref: "#/components/responses/AdminRefused"}
    delete:
      operationId: removeApp
      tags: [admin]
      x-role: operator
      summary: Removes an app. Its rooms stay.
      parameters:
        - {$ref: "#/components/parameters/admin"}
      responses:
        "200":
          description: The version that runs.
          content:
            application/json:
              schema: {$ref: "#/components/schemas/Deployed"}
        default: {$ref: "#/components/responses/AdminRefused"}
  /v1/apps/{app}/reserve:
    servers: [{url: "http://127.0.0.1:7702"}]
    parameters:
      - {name: app, in: path, required: true, schema: {type: string}}
    post:
      operationId: reserveApp
      tags: [admin]
      x-role: operator
      summary: Makes new rooms refuse events until the first deploy.
      parameters:
        - {$ref: "#/components/parameters/admin"}
      responses:
        "200":
          description: Done.
          content:
            application/json:
              schema:
                type: object
                required: [reserved]
                properties:
                  reserved: {description: False if the app has a version., type: boolean}
        default: {$ref: "#/components/responses/AdminRefused"}
  /v1/apps/{app}/rollback:
    servers: [{url: "http://127.0.0.1:7702"}]
    parameters:
      - {name: app, in: path, required: true, schema: {type: string}}
    post:
      operationId: rollBackApp
      tags: [admin]
      x-role: operator
      summary: Deploys the code of an earlier version again.
      parameters:
        - {$ref: "#/components/parameters/admin"}
        - {name: version, in: query, description: The default is the previous one., schema: {type: integer, format: int64}}
      responses:
        "200":
          description: The version that runs.
          content:
            application/json:
              schema: {$ref: "#/components/schemas/Deployed"}
        default: {$ref: "#/components/responses/AdminRefused"}
  /v1/backup:
    servers: [{url: "http://127.0.0.1:7702"}]
    post:
      operationId: cutBackup
      tags: [admin]
      x-role: admin
      summary: Takes consistent views of all shards. Only `backup create` uses it.
      parameters:
        - {$ref: "#/components/parameters/admin"}
      responses:
        "200":
          description: The views, in an internal format.
          content:
            application/json:
              schema: {type: object, additionalProperties: true}
        default: {$ref: "#/components/responses/AdminRefused"}
  /v1/backup/step:
    servers: [{url: "http://127.0.0.1:7702"}]
    post:
      operationId: readBackup
      tags: [admin]
      x-role: admin
      summary: Reads a part of those views. Only `backup create` uses it.
      parameters:
        - {$ref: "#/components/parameters/admin"}
      requestBody:
        required: true
        content: {application/octet-stream: {schema: {type: string, format: binary}}}
      responses:
        "200":
          description: An internal format.
          content: {application/octet-stream: {schema: {type: string, format: binary}}}
        default: {$ref: "#/components/responses/AdminRefused"}
  /v1/backup/newest:
    servers: [{url: "http://127.0.0.1:7702"}]
    put:
      operationId: reportBackup
      tags: [admin]
      x-role: admin
      summary: Records that a backup is complete and verified.
      parameters:
        - {$ref: "#/components/parameters/admin"}
      requestBody:
        required: true
        content:
          application/json:
            schema: {$ref: "#/components/schemas/BackupName"}
      responses:
        "204": {description: Done.}
        default: {$ref: "#/components/responses/AdminRefused"}
    delete:
      operationId: withdrawBackup
      tags: [admin]
      x-role: admin
      summary: Withdraws that record. A newer record stays.
      parameters:
        - {$ref: "#/components/parameters/admin"}
      requestBody:
        required: true
        content:
          application/json:
            schema: {$ref: "#/components/schemas/BackupName"}
      responses:
        "204": {description: Done.}
        default: {$ref: "#/components/responses/AdminRefused"}
  /v1/backup/users/~{user}:
    servers: [{url: "http://127.0.0.1:7702"}]
    parameters:
      - {name: user, in: path, required: true, schema: {$ref: "#/components/schemas/User"}}
    post:
      operationId: exportUser
      tags: [admin]
      x-role: admin
      summary: Streams everything that a user has stored.
      parameters:
        - {$ref: "#/components/parameters/admin"}
      responses:
        "200":
          description: JSON Lines, as erasure.md describes them.
          content: {application/x-ndjson: {schema: {type: string, format: binary}}}
        default: {$ref: "#/components/responses/AdminRefused"}
  /v1/checks:
    servers: [{url: "http://127.0.0.1:7702"}]
    get:
      operationId: checks
      tags: [admin]
      x-role: viewer
      summary: Lists the checks, without their secrets.
      responses:
        "200":
          description: The checks, by name.
          content:
            application/json:
              schema:
                type: object
                required: [checks, can_sign]
                properties:
                  checks: {type: array, items: {$ref: "#/components/schemas/Check"}}
                  can_sign: {type: boolean}
        default: {$ref: "#/components/responses/AdminRefused"}
  /v1/checks/{name}:
    servers: [{url: "http://127.0.0.1:7702"}]
    parameters:
      - {name: name, in: path, required: true, schema: {type: string}}
    post:
      operationId: saveCheck
      tags: [admin]
      x-role: admin
      summary: Adds a check, or with `replace` changes it.
      parameters:
        - {$ref: "#/components/parameters/admin"}
      requestBody:
        required: true
        content:
          application/json:
            schema: {$ref: "#/components/schemas/CheckChange"}
      responses:
        "200":
          description: The check.
          content:
            application/json:
              schema:
                type: object
                required: [rooms, service, timeout_ms, on_failure, uses_initial_secret]
                properties:
                  rooms: {type: array, items: {type: string}}
                  service: {type: string}
                  timeout_ms: {type: integer, format: int64}
                  on_failure: {type: string, enum: [retry, accept, refuse]}
                  uses_initial_secret: {type: boolean}
        default: {$ref: "#/components/responses/AdminRefused"}
    put:
      operationId: putCheck
      tags: [admin]
      x-role: admin
      summary: Adds or changes a check.
      parameters:
        - {$ref: "#/components/parameters/admin"}
      requestBody:
        required: true
        content:
          application/json:
            schema: {$ref: "#/components/schemas/CheckChange"}
      responses:
        "204": {description: Done.}
        default: {$ref: "#/components/responses/AdminRefused"}
    delete:
      operationId: removeCheck
      tags: [admin]
      x-role: admin
      summary: Removes a check.
      parameters:
        - {$ref: "#/components/parameters/admin"}
      responses:
        "204": {description: Done.}
        default: {$ref: "#/components/responses/AdminRefused"}
  /v1/cluster/activity:
    servers: [{url: "http://127.0.0.1:7702"}]
    get:
      operationId: activity
      tags: [admin]
      x-role: operator
      summary: Counts for a moment, and returns the busiest rooms and users.
      parameters:
        - {name: during_ms, in: query, description: "At most 5,000, which is the default.", schema: {type: integer, format: int64}}
        - {name: prefix, in: query, schema: {type: string}}
      responses:
        "200":
          description: The counts.
          content:
            application/json:
              schema:
                type: object
                required: [rooms, users, limited, errors]
                properties:
                  rooms: {type: array, items: {$ref: "#/components/schemas/Tally"}}
                  users: {type: array, items: {$ref: "#/components/schemas/Tally"}}
                  limited: {description: "Refusals by user, or by address.", type: array, items: {$ref: "#/components/schemas/Tally"}}
                  errors: {description: One line for each part that is missing., type: array, items: {type: string}}
        default: {$ref: "#/components/responses/AdminRefused"}
  /v1/cluster/config:
    servers: [{url: "http://127.0.0.1:7702"}]
    get:
      operationId: config
      tags: [admin]
      x-role: viewer
      summary: Returns every node's settings. Secrets are hidden.
      responses:
        "200":
          description: The settings.
          content:
            application/json:
              schema:
                type: object
                required: [cluster, nodes]
                properties:
                  cluster: {$ref: "#/components/schemas/Uuid"}
                  nodes: {type: array, items: {$ref: "#/components/schemas/NodeSettings"}}
        default: {$ref: "#/components/responses/AdminRefused"}
  /v1/cluster/doctor:
    servers: [{url: "http://127.0.0.1:7702"}]
    get:
      operationId: doctor
      tags: [admin]
      x-role: viewer
      summary: Returns the reports that `doctor` evaluates. Each node syncs a small test file.
      responses:
        "200":
          description: The reports.
          content:
            application/json:
              schema:
                type: object
                required: [cluster, asked, is_upgrading, nodes]
                properties:
                  cluster: {$ref: "#/components/schemas/Uuid"}
                  asked: {description: The node that collected them., type: integer, format: int64}
                  is_upgrading: {type: boolean}
                  nodes: {type: array, items: {$ref: "#/components/schemas/NodeReport"}}
        default: {$ref: "#/components/responses/AdminRefused"}
  /v1/cluster/events:
    servers: [{url: "http://127.0.0.1:7702"}]
    get:
      operationId: clusterEvents
      tags: [admin]
      x-role: viewer
      summary: Returns every node's events.
      parameters:
        - {name: after, in: query, description: "For each node, the last number that you have, as in `1:17,2:4`.", schema: {type: string}}
      responses:
        "200":
          description: One entry for each node.
          content:
            application/json:
              schema: {type: array, items: {$ref: "#/components/schemas/NodeEvents"}}
        default: {$ref: "#/components/responses/AdminRefused"}
  /v1/cluster/largest-rooms:
    servers: [{url: "http://127.0.0.1:7702"}]
    get:
      operationId: largestRooms
      tags: [admin]
      x-role: operator
      summary: Returns the largest rooms in a part of the cluster.
      parameters:
        - {name: from, in: query, schema: {type: string}}
        - {name: limit, in: query, description: The default is 20., schema: {type: integer, format: int64}}
      responses:
        "200":
          description: The largest first.
          content:
            application/json:
              schema:
                type: object
                required: [rooms, errors, next]
                properties:
                  rooms: {type: array, items: {$ref: "#/components/schemas/RoomSize"}}
                  errors: {description: One line for each part that is missing., type: array, items: {type: string}}
                  next: {description: The `from` of the next part., type: [string, "null"]}
        default: {$ref: "#/components/responses/AdminRefused"}
  /v1/cluster/logs:
    servers: [{url: "http://127.0.0.1:7702"}]
    get:
      operationId: appLogs
      tags: [admin]
      x-role: viewer
      summary: Returns every node's app logs.
      parameters:
        - {name: after, in: query, description: "For each node, the last number that you have, as in `1:17,2:4`.", schema: {type: string}}
        - {name: app, in: query, schema: {type: string}}
      responses:
        "200":
          description: One entry for each node.
          content:
            application/json:
              schema: {type: array, items: {$ref: "#/components/schemas/NodeLogs"}}
        default: {$ref: "#/components/responses/AdminRefused"}
  /v1/cluster/place:
    servers: [{url: "http://127.0.0.1:7702"}]
    get:
      operationId: place
      tags: [admin]
      x-role: viewer
      summary: Returns the shard that holds a room, or would hold it.
      parameters:
        - {name: room, in: query, required: true, schema: {$ref: "#/components/schemas/RoomName"}}
      responses:
        "200":
          description: The shard.
          content:
            application/json:
              schema:
                type: object
                required: [shard]
                properties:
                  shard: {type: integer, format: int64}
        default: {$ref: "#/components/responses/AdminRefused"}
  /v1/deleted-rooms:
    servers: [{url: "http://127.0.0.1:7702"}]
    get:
      operationId: deletedRooms
      tags: [admin]
      x-role: operator
      summary: Lists the deleted rooms that can be brought back.
      parameters:
        - {name: prefix, in: query, schema: {type: string}}
        - {name: after, in: query, schema: {type: string}}
        - {name: limit, in: query, description: The default is 100., schema: {type: integer, format: int64}}
      responses:
        "200":
          description: One page, by name.
          content:
            application/json:
              schema:
                type: object
                required: [keeping, rooms, next, errors]
                properties:
                  keeping: {description: Whether rooms that are deleted from now on are kept., type: boolean}
                  rooms: {type: array, items: {$ref: "#/components/schemas/DeletedRoom"}}
                  next: {description: The `after` of the next page., type: [string, "null"]}
                  errors: {description: One line for each part that is missing., type: array, items: {type: string}}
        default: {$ref: "#/components/responses/AdminRefused"}
    put:
      operationId: keepDeletedRooms
      tags: [admin]
      x-role: admin
      summary: Sets whether rooms that are deleted from now on are kept for a day.
      parameters:
        - {$ref: "#/components/parameters/admin"}
      requestBody:
        required: true
        content:
          application/json:
            schema: {$ref: "#/components/schemas/Keeping"}
      responses:
        "200":
          description: The setting.
          content:
            application/json:
              schema: {$ref: "#/components/schemas/Keeping"}
        default: {$ref: "#/components/responses/AdminRefused"}
  /v1/deleted-rooms/{life}:
    servers: [{url: "http://127.0.0.1:7702"}]
    parameters:
      - {name: life, in: path, required: true, description: As the list of deleted rooms shows it., schema: {type: string}}
    delete:
      operationId: purgeRoom
      tags: [admin]
      x-role: admin
      summary: Removes a deleted room for good.
      parameters:
        - {$ref: "#/components/parameters/admin"}
      responses:
        "204": {description: Done.}
        default: {$ref: "#/components/responses/AdminRefused"}
  /v1/deleted-rooms/{life}/undelete:
    servers: [{url: "http://127.0.0.1:7702"}]
    parameters:
      - {name: life, in: path, required: true, description: As the list of deleted rooms shows it., schema: {type: string}}
    post:
      operationId: undeleteRoom
      tags: [admin]
      x-role: admin
      summary: Brings a deleted room back.
      parameters:
        - {$ref: "#/components/parameters/admin"}
        - {name: as, in: query, description: Another name for it., schema: {$ref: "#/components/schemas/RoomName"}}
      responses:
        "200":
          description: The room is back.
          content:
            application/json:
              schema:
                type: object
                required: [room, life, messages]
                properties:
                  room: {$ref: "#/components/schemas/RoomName"}
                  life: {type: string}
                  messages: {type: integer, format: int64}
        "202":
          description: It is under way. Repeat the request.
          content: {application/json: {schema: {type: object}}}
        default: {$ref: "#/components/responses/AdminRefused"}
  /v1/erasure-previews:
    servers: [{url: "http://127.0.0.1:7702"}]
    post:
      operationId: previewErasures
      tags: [admin]
      x-role: admin
      summary: Counts what erasing these users would remove.
      parameters:
        - {$ref: "#/components/parameters/admin"}
      requestBody:
        required: true
        content:
          application/json:
            schema:
              type: object
              required: [users]
              properties:
                users: {type: array, items: {$ref: "#/components/schemas/User"}}
      responses:
        "200":
          description: JSON Lines, as erasure.md describes them.
          content: {application/x-ndjson: {schema: {type: string, format: binary}}}
        default: {$ref: "#/components/responses/AdminRefused"}
  /v1/erasures:
    servers: [{url: "http://127.0.0.1:7702"}]
    get:
      operationId: erasures
      tags: [admin]
      x-role: viewer
      summary: Lists all erasures.
      responses:
        "200":
          description: The oldest first.
          content:
            application/json:
              schema: {type: array, items: {$ref: "#/components/schemas/Erasure"}}
        default: {$ref: "#/components/responses/AdminRefused"}
  /v1/erasures/~{user}:
    servers: [{url: "http://127.0.0.1:7702"}]
    parameters:
      - {name: user, in: path, required: true, schema: {$ref: "#/components/schemas/User"}}
    get:
      operationId: erasure
      tags: [admin]
      x-role: viewer
      summary: Returns a user's latest erasure.
      responses:
        "200":
          description: The erasure.
          content:
            application/json:
              schema: {$ref: "#/components/schemas/Erasure"}
        default: {$ref: "#/components/responses/AdminRefused"}
    post:
      operationId: erase
      tags: [admin]
      x-role: admin
      summary: Begins to erase a user.
      parameters:
        - {$ref: "#/components/parameters/admin"}
      requestBody:
        required: true
        content:
          application/json:
            schema:
              type: object
              required: [revoke_for_ms]
              properties:
                revoke_for_ms: {description: How long the user's tokens stay revoked. It must exceed their lifetime., type: integer, format: int64}
                delete_empty_groups: {description: Also delete the rooms that the user manages alone., type: boolean}
      responses:
        "200":
          description: The erasure has begun.
          content:
            application/json:
              schema: {$ref: "#/components/schemas/Erasure"}
        default: {$ref: "#/components/responses/AdminRefused"}
  /v1/scheduled-erasures:
    servers: [{url: "http://127.0.0.1:7702"}]
    get:
      operationId: scheduledErasures
      tags: [admin]
      x-role: viewer
      summary: Lists the erasures that wait for their time.
      responses:
        "200":
          description: The next first.
          content:
            application/json:
              schema: {type: array, items: {$ref: "#/components/schemas/ScheduledErasure"}}
        default: {$ref: "#/components/responses/AdminRefused"}
  /v1/scheduled-erasures/~{user}:
    servers: [{url: "http://127.0.0.1:7702"}]
    parameters:
      - {name: user, in: path, required: true, schema: {$ref: "#/components/schemas/User"}}
    post:
      operationId: scheduleErasure
      tags: [admin]
      x-role: admin
      summary: Erases a user after a delay.
      parameters:
        - {$ref: "#/components/parameters/admin"}
      requestBody:
        required: true
        content:
          application/json:
            schema:
              type: object
              required: [delay_ms, revoke_for_ms]
              properties:
                delay_ms: {description: At most a year., type: integer, format: int64}
                revoke_for_ms: {description: How long the user's tokens stay revoked. It must exceed their lifetime., type: integer, format: int64}
      responses:
        "200":
          description: The erasure waits.
          content:
            application/json:
              schema: {$ref: "#/components/schemas/ScheduledErasure"}
        default: {$ref: "#/components/responses/AdminRefused"}
    delete:
      operationId: cancelErasure
      tags: [admin]
      x-role: admin
      summary: Cancels a user's erasure, unless it has begun.
      parameters:
        - {$ref: "#/components/parameters/admin"}
      responses:
        "200":
          description: What was cancelled.
          content:
            application/json:
              schema: {$ref: "#/components/schemas/ScheduledErasure"}
        default: {$ref: "#/components/responses/AdminRefused"}
  /v1/events:
    servers: [{url: "http://127.0.0.1:7702"}]
    get:
      operationId: nodeEvents
      tags: [admin]
      x-role: viewer
      summary: Returns this node's events.
      parameters:
        - {name: after, in: query, description: The last number that you have., schema: {type: integer, format: int64}}
      responses:
        "200":
          description: The oldest first.
          content:
            application/json:
              schema: {type: array, items: {$ref: "#/components/schemas/ClusterEvent"}}
        default: {$ref: "#/components/responses/AdminRefused"}
  /v1/files:
    servers: [{url: "http://127.0.0.1:7702"}]
    get:
      operationId: fileUsage
      tags: [admin]
      x-role: viewer
      summary: Shows where files are stored, and how much.
      responses:
        "200":
          description: The usage.
          content:
            application/json:
              schema:
                type: object
                required: [cluster, place, former, adopted, shards, nodes]
                properties:
                  cluster: {$ref: "#/components/schemas/Uuid"}
                  place: {type: [string, "null"]}
                  former: {description: The clusters that it was restored from., type: array, items: {$ref: "#/components/schemas/Uuid"}}
                  adopted: {type: array, items: {$ref: "#/components/schemas/Uuid"}}
                  shards: {type: integer, format: int64}
                  nodes: {type: array, items: {$ref: "#/components/schemas/NodeFiles"}}
        default: {$ref: "#/components/responses/AdminRefused"}
  /v1/files/adopted/{cluster}:
    servers: [{url: "http://127.0.0.1:7702"}]
    parameters:
      - {name: cluster, in: path, required: true, schema: {$ref: "#/components/schemas/Uuid"}}
    put:
      operationId: adoptFiles
      tags: [admin]
      x-role: admin
      summary: Lets sweeps delete a former cluster's objects that no file needs.
      parameters:
        - {$ref: "#/components/parameters/admin"}
      responses:
        "204": {description: Done.}
        default: {$ref: "#/components/responses/AdminRefused"}
    delete:
      operationId: disownFiles
      tags: [admin]
      x-role: admin
      summary: Ends an adoption.
      parameters:
        - {$ref: "#/components/parameters/admin"}
      responses:
        "204": {description: Done.}
        default: {$ref: "#/components/responses/AdminRefused"}
  /v1/limits:
    servers: [{url: "http://127.0.0.1:7702"}]
    get:
      operationId: limits
      tags: [admin]
      x-role: viewer
      summary: Lists the limits with their usage.
      responses:
        "200":
          description: The limits.
          content:
            application/json:
              schema:
                type: object
                required: [limits, own_rooms, errors]
                properties:
                  limits: {type: array, items: {$ref: "#/components/schemas/LimitUsage"}}
                  own_rooms: {description: The users who are nearest to the limit of their own rooms., type: array, items: {$ref: "#/components/schemas/LimitUsage"}}
                  errors: {description: One line for each part that is missing., type: array, items: {type: string}}
        default: {$ref: "#/components/responses/AdminRefused"}
  /v1/limits/{subject}:
    servers: [{url: "http://127.0.0.1:7702"}]
    parameters:
      - {name: subject, in: path, required: true, description: "`user:NAME`, `prefix:TEXT` or `own-rooms`.", schema: {type: string}}
    put:
      operationId: setLimit
      tags: [admin]
      x-role: operator
      summary: Sets a limit. A missing field stays, and `null` removes it.
      parameters:
        - {$ref: "#/components/parameters/admin"}
      requestBody:
        required: true
        content:
          application/json:
            schema: {$ref: "#/components/schemas/Limit"}
      responses:
        "200":
          description: The limit.
          content:
            application/json:
              schema: {$ref: "#/components/schemas/Limit"}
        default: {$ref: "#/components/responses/AdminRefused"}
    delete:
      operationId: removeLimit
      tags: [admin]
      x-role: operator
      summary: Removes a limit. `own-rooms` stays, without bounds.
      parameters:
        - {$ref: "#/components/parameters/admin"}
      responses:
        "204": {description: Done.}
        default: {$ref: "#/components/responses/AdminRefused"}
  /v1/nodes/{node}:
    servers: [{url: "http://127.0.0.1:7702"}]
    parameters:
      - {name: node, in: path, required: true, schema: {type: integer, format: int64}}
    delete:
      operationId: removeNode
      tags: [admin]
      x-role: admin
      summary: Removes a node for good.
      parameters:
        - {$ref: "#/components/parameters/admin"}
        - {name: force, in: query, schema: {type: boolean}}
        - {name: fewer_copies, in: query, schema: {type: boolean}}
      responses:
        "200": {$ref: "#/components/responses/Done"}
        default: {$ref: "#/components/responses/AdminRefused"}
  /v1/nodes/{node}/drain:
    servers: [{url: "http://127.0.0.1:7702"}]
    parameters:
      - {name: node, in: path, required: true, schema: {type: integer, format: int64}}
    post:
      operationId: drainNode
      tags: [admin]
      x-role: operator
      summary: Moves all replicas off a node.
      parameters:
        - {$ref: "#/components/parameters/admin"}
        - {name: force, in: query, schema: {type: boolean}}
      responses:
        "200": {$ref: "#/components/responses/Done"}
        default: {$ref: "#/components/responses/AdminRefused"}
  /v1/nodes/{node}/undrain:
    servers: [{url: "http://127.0.0.1:7702"}]
    parameters:
      - {name: node, in: path, required: true, schema: {type: integer, format: int64}}
    post:
      operationId: undrainNode
      tags: [admin]
      x-role: operator
      summary: Lets a node hold replicas again.
      parameters:
        - {$ref: "#/components/parameters/admin"}
      responses:
        "200": {$ref: "#/components/responses/Done"}
        default: {$ref: "#/components/responses/AdminRefused"}
  /v1/outbound:
    servers: [{url: "http://127.0.0.1:7702"}]
    get:
      operationId: outbound
      tags: [admin]
      x-role: viewer
      summary: Says whether a restore has paused webhooks, calls and checks.
      responses:
        "200":
          description: The state.
          content:
            application/json:
              schema:
                type: object
                required: [paused, has_receivers]
                properties:
                  paused: {type: boolean}
                  has_receivers: {description: Whether there are webhooks or services., type: boolean}
        default: {$ref: "#/components/responses/AdminRefused"}
  /v1/outbound/resume:
    servers: [{url: "http://127.0.0.1:7702"}]
    post:
      operationId: resumeOutbound
      tags: [admin]
      x-role: admin
      summary: Ends that pause.
      parameters:
        - {$ref: "#/components/parameters/admin"}
      responses:
        "204": {description: Done.}
        default: {$ref: "#/components/responses/AdminRefused"}
  /v1/own-rooms/{room}:
    servers: [{url: "http://127.0.0.1:7702"}]
    parameters:
      - {name: room, in: path, required: true, schema: {$ref: "#/components/schemas/RoomName"}}
    delete:
      operationId: deleteOwnRoom
      tags: [admin]
      x-role: admin
      summary: Deletes a user's own room, such as `~ann:notes`.
      parameters:
        - {$ref: "#/components/parameters/admin"}
      responses:
        "204": {description: Done.}
        default: {$ref: "#/components/responses/AdminRefused"}
  /v1/own-rooms/{room}/options:
    servers: [{url: "http://127.0.0.1:7702"}]
    parameters:
      - {name: room, in: path, required: true, schema: {$ref: "#/components/schemas/RoomName"}}
    put:
      operationId: setOwnRoomOptions
      tags: [admin]
      x-role: admin
      summary: Changes the limits of a user's own room.
      parameters:
        - {$ref: "#/components/parameters/admin"}
      requestBody:
        required: true
        content:
          application/json:
            schema: {$ref: "#/components/schemas/OptionsChange"}
      responses:
        "200":
          description: All options of the room.
          content:
            application/json:
              schema: {$ref: "#/components/schemas/ChangedOptions"}
        default: {$ref: "#/components/responses/AdminRefused"}
  /v1/proof-key:
    servers: [{url: "http://127.0.0.1:7702"}]
    put:
      operationId: enableProofs
      tags: [admin]
      x-role: admin
      summary: Lets clients create rooms with proofs.
      parameters:
        - {$ref: "#/components/parameters/admin"}
      responses:
        "200": {$ref: "#/components/responses/Done"}
        default: {$ref: "#/components/responses/AdminRefused"}
    post:
      operationId: rotateProofKey
      tags: [admin]
      x-role: admin
      summary: Adds a key for checkpoints, and retires the one before the present key.
      parameters:
        - {$ref: "#/components/parameters/admin"}
      responses:
        "200": {$ref: "#/components/responses/Done"}
        default: {$ref: "#/components/responses/AdminRefused"}
  /v1/read-only:
    servers: [{url: "http://127.0.0.1:7702"}]
    get:
      operationId: readOnly
      tags: [admin]
      x-role: viewer
      summary: Says whether the cluster is read-only.
      responses:
        "200":
          description: The state.
          content:
            application/json:
              schema:
                type: object
                required: [read_only]
                properties:
                  read_only: {type: boolean}
        default: {$ref: "#/components/responses/AdminRefused"}
    put:
      operationId: beginReadOnly
      tags: [admin]
      x-role: admin
      summary: Makes the cluster read-only. After a failure, repeat it.
      parameters:
        - {$ref: "#/components/parameters/admin"}
      responses:
        "204": {description: Done.}
        default: {$ref: "#/components/responses/AdminRefused"}
    delete:
      operationId: endReadOnly
      tags: [admin]
      x-role: admin
      summary: Lets the cluster accept writes again.
      parameters:
        - {$ref: "#/components/parameters/admin"}
      responses:
        "204": {description: Done.}
        default: {$ref: "#/components/responses/AdminRefused"}
  /v1/recovery:
    servers: [{url: "http://127.0.0.1:7702"}]
    get:
      operationId: lostShards
      tags: [admin]
      x-role: viewer
      summary: Lists the shards that have lost their majority.
      responses:
        "200":
          description: The shards, with their remaining copies.
          content:
            application/json:
              schema: {type: array, items: {$ref: "#/components/schemas/LostShard"}}
        default: {$ref: "#/components/responses/AdminRefused"}
    post:
      operationId: recoverShards
      tags: [admin]
      x-role: admin
      summary: Continues shards from the copies with these replica ids.
      parameters:
        - {$ref: "#/components/parameters/admin"}
      requestBody:
        required: true
        content:
          application/json:
            schema: {type: array, items: {type: integer, format: int64}}
      responses:
        "200": {$ref: "#/components/responses/Done"}
        default: {$ref: "#/components/responses/AdminRefused"}
  /v1/revocations:
    servers: [{url: "http://127.0.0.1:7702"}]
    get:
      operationId: revocations
      tags: [admin]
      x-role: viewer
      summary: Lists the revocations of tokens.
      parameters:
        - {name: force, in: query, description: It has no effect., schema: {type: boolean}}
      responses:
        "200":
          description: The revocations.
          content:
            application/json:
              schema: {type: array, items: {$ref: "#/components/schemas/Revocation"}}
        default: {$ref: "#/components/responses/AdminRefused"}
    post:
      operationId: revokeTokens
      tags: [admin]
      x-role: operator
      summary: Revokes the tokens of a user, with an id, or of a key.
      parameters:
        - {$ref: "#/components/parameters/admin"}
        - {name: force, in: query, description: It has no effect., schema: {type: boolean}}
      requestBody:
        required: true
        content:
          application/json:
            schema:
              type: object
              required: [subject]
              properties:
                subject: {$ref: "#/components/schemas/TokenSubject"}
                issued_before: {description: Only the tokens that were issued before., $ref: "#/components/schemas/Time"}
                until: {description: "The default is never for a user, and otherwise in a year.", $ref: "#/components/schemas/Time"}
      responses:
        "200":
          description: Done.
          content:
            application/json:
              schema: {$ref: "#/components/schemas/Unconfirmed"}
        default: {$ref: "#/components/responses/AdminRefused"}
    delete:
      operationId: unrevokeTokens
      tags: [admin]
      x-role: operator
      summary: Makes a subject's tokens valid again.
      parameters:
        - {$ref: "#/components/parameters/admin"}
        - {name: force, in: query, description: It has no effect., schema: {type: boolean}}
      requestBody:
        required: true
        content:
          application/json:
            schema: {$ref: "#/components/schemas/TokenSubject"}
      responses:
        "200":
          description: Done.
          content:
            application/json:
              schema: {$ref: "#/components/schemas/Unconfirmed"}
        default: {$ref: "#/components/responses/AdminRefused"}
  /v1/services:
    servers: [{url: "http://127.0.0.1:7702"}]
    get:
      operationId: services
      tags: [admin]
      x-role: viewer
      summary: Lists the services, without their credentials.
      responses:
        "200":
          description: The services, by name.
          content:
            application/json:
              schema:
                type: object
                required: [services]
                properties:
                  services: {type: array, items: {$ref: "#/components/schemas/Service"}}
        default: {$ref: "#/components/responses/AdminRefused"}
  /v1/services/{name}:
    servers: [{url: "http://127.0.0.1:7702"}]
    parameters:
      - {name: name, in: path, required: true, schema: {type: string}}
    post:
      operationId: saveService
      tags: [admin]
      x-role: admin
      summary: Adds a service, or with `replace` changes it.
      parameters:
        - {$ref: "#/components/parameters/admin"}
      requestBody:
        required: true
        content:
          application/json:
            schema: {$ref: "#/components/schemas/ServiceChange"}
      responses:
        "200":
          description: The service.
          content:
            application/json:
              schema: {$ref: "#/components/schemas/Service"}
        default: {$ref: "#/components/responses/AdminRefused"}
    put:
      operationId: putService
      tags: [admin]
      x-role: admin
      summary: Adds or changes a service.
      parameters:
        - {$ref: "#/components/parameters/admin"}
      requestBody:
        required: true
        content:
          application/json:
            schema: {$ref: "#/components/schemas/ServiceChange"}
      responses:
        "204": {description: Done.}
        default: {$ref: "#/components/responses/AdminRefused"}
    delete:
      operationId: removeService
      tags: [admin]
      x-role: admin
      summary: Removes a service, unless a check uses it.
      parameters:
        - {$ref: "#/components/parameters/admin"}
      responses:
        "204": {description: Done.}
        default: {$ref: "#/components/responses/AdminRefused"}
  /v1/session-key:
    servers: [{url: "http://127.0.0.1:7702"}]
    post:
      operationId: rotateSessionKey
      tags: [admin]
      x-role: operator
      summary: Rotates the key of sessions.
      parameters:
        - {$ref: "#/components/parameters/admin"}
        - {name: end_sessions, in: query, description: Also ends all sessions. Requires the role `admin`., schema: {type: boolean}}
      responses:
        "200": {$ref: "#/components/responses/Done"}
        default: {$ref: "#/components/responses/AdminRefused"}
  /v1/token-keys:
    servers: [{url: "http://127.0.0.1:7702"}]
    get:
      operationId: tokenKeys
      tags: [admin]
      x-role: viewer
      summary: Lists the keys of tokens.
      responses:
        "200":
          description: All keys.
          content:
            application/json:
              schema: {$ref: "#/components/schemas/TokenKeys"}
        default: {$ref: "#/components/responses/AdminRefused"}
  /v1/token-keys/{id}:
    servers: [{url: "http://127.0.0.1:7702"}]
    parameters:
      - {name: id, in: path, required: true, schema: {type: string}}
    put:
      operationId: addTokenKey
      tags: [admin]
      x-role: admin
      summary: Adds the key `main-2`, `main-3` and so on, derived from the authority's key.
      parameters:
        - {$ref: "#/components/parameters/admin"}
      responses:
        "200":
          description: All keys.
          content:
            application/json:
              schema: {$ref: "#/components/schemas/TokenKeys"}
        default: {$ref: "#/components/responses/AdminRefused"}
    delete:
      operationId: retireTokenKey
      tags: [admin]
      x-role: admin
      summary: Retires a key for good.
      parameters:
        - {$ref: "#/components/parameters/admin"}
      responses:
        "200":
          description: All keys.
          content:
            application/json:
              schema: {$ref: "#/components/schemas/TokenKeys"}
        default: {$ref: "#/components/responses/AdminRefused"}
  /v1/upgrade:
    servers: [{url: "http://127.0.0.1:7702"}]
    get:
      operationId: upgrade
      tags: [admin]
      x-role: viewer
      summary: Returns the cluster's format, and each node's version.
      responses:
        "200":
          description: The versions.
          content:
            application/json:
              schema:
                type: object
                required: [format, newest_format, nodes]
                properties:
                  format: {type: integer, format: int64}
                  newest_format: {type: integer, format: int64}
                  nodes: {type: array, items: {$ref: "#/components/schemas/NodeVersion"}}
        default: {$ref: "#/components/responses/AdminRefused"}
    post:
      operationId: finishUpgrade
      tags: [admin]
      x-role: admin
      summary: Switches to the newest format.
      parameters:
        - {$ref: "#/components/parameters/admin"}
      responses:
        "200": {$ref: "#/components/responses/Done"}
        default: {$ref: "#/components/responses/AdminRefused"}
  /v1/verification:
    servers: [{url: "http://127.0.0.1:7702"}]
    get:
      operationId: verifications
      tags: [admin]
      x-role: viewer
      summary: Shows the verification of each shard's replicas.
      parameters:
        - {name: shard, in: query, schema: {type: integer, format: int64}}
      responses:
        "200":
          description: One entry for each shard.
          content:
            application/json:
              schema: {type: array, items: {$ref: "#/components/schemas/Verification"}}
        default: {$ref: "#/components/responses/AdminRefused"}
    post:
      operationId: beginVerification
      tags: [admin]
      x-role: operator
      summary: Begins a pass over one shard, or over all shards and all nodes' files.
      parameters:
        - {$ref: "#/components/parameters/admin"}
        - {name: shard, in: query, schema: {type: integer, format: int64}}
      responses:
        "200":
          description: A pass has ended when `last.pass` reaches its number.
          content:
            application/json:
              schema: {type: array, items: {$ref: "#/components/schemas/Verification"}}
        default: {$ref: "#/components/responses/AdminRefused"}
  /v1/verification/files:
    servers: [{url: "http://127.0.0.1:7702"}]
    get:
      operationId: fileChecks
      tags: [admin]
      x-role: viewer
      summary: Shows the check of each node's files.
      responses:
        "200":
          description: One entry for each node.
          content:
            application/json:
              schema: {type: array, items: {$ref: "#/components/schemas/FileCheck"}}
        default: {$ref: "#/components/responses/AdminRefused"}
  /v1/webhooks:
    servers: [{url: "http://127.0.0.1:7702"}]
    get:
      operationId: webhooks
      tags: [admin]
      x-role: viewer
      summary: Lists the webhooks with their lag and errors, without their credentials.
      responses:
        "200":
          description: The webhooks, by name.
          content:
            application/json:
              schema:
                type: object
                required: [webhooks, unanswered, time]
                properties:
                  webhooks: {type: array, items: {$ref: "#/components/schemas/Webhook"}}
                  unanswered: {description: "By node, why its rooms are missing from the figures.", type: object, additionalProperties: {type: string}}
                  time: {$ref: "#/components/schemas/Time"}
        default: {$ref: "#/components/responses/AdminRefused"}
  /v1/webhooks/{name}:
    servers: [{url: "http://127.0.0.1:7702"}]
    parameters:
      - {name: name, in: path, required: true, schema: {type: string}}
    post:
      operationId: saveWebhook
      tags: [admin]
      x-role: admin
      summary: Adds a webhook, or with `replace` changes it.
      parameters:
        - {$ref: "#/components/parameters/admin"}
      requestBody:
        required: true
        content:
          application/json:
            schema: {$ref: "#/components/schemas/WebhookChange"}
      responses:
        "200":
          description: The webhook.
          content:
            application/json:
              schema:
                type: object
                required: [url, notify, uses_initial_secret]
                properties:
                  url: {description: "Without user, password and query.", type: string}
                  notify: {oneOf: [{$ref: "#/components/schemas/NotifyOptions"}, {type: "null"}]}
                  uses_initial_secret: {type: boolean}
        default: {$ref: "#/components/responses/AdminRefused"}
    put:
      operationId: putWebhook
      tags: [admin]
      x-role: admin
      summary: Does the same, with an empty response.
      parameters:
        - {$ref: "#/components/parameters/admin"}
      requestBody:
        required: true
        content:
          application/json:
            schema: {$ref: "#/components/schemas/WebhookChange"}
      responses:
        "204": {description: Done.}
        default: {$ref: "#/components/responses/AdminRefused"}
    delete:
      operationId: removeWebhook
      tags: [admin]
      x-role: admin
      summary: Removes a webhook, and drops its backlog.
      parameters:
        - {$ref: "#/components/parameters/admin"}
      responses:
        "204": {description: Done.}
        default: {$ref: "#/components/responses/AdminRefused"}
  /v1/webhooks/{name}/secret:
    servers: [{url: "http://127.0.0.1:7702"}]
    parameters:
      - {name: name, in: path, required: true, schema: {type: string}}
    post:
      operationId: rotateWebhookSecret
      tags: [admin]
      x-role: admin
      summary: Replaces a webhook's secret.
      parameters:
        - {$ref: "#/components/parameters/admin"}
      requestBody:
        required: true
        content:
          application/json:
            schema:
              type: object
              required: [secret, overlap_ms]
              properties:
                secret: {type: string}
                overlap_ms: {description: How long the former secret signs too., type: integer, format: int64}
      responses:
        "204": {description: Done.}
        default: {$ref: "#/components/responses/AdminRefused"}
  /v1/webhooks/{name}/skip:
    servers: [{url: "http://127.0.0.1:7702"}]
    parameters:
      - {name: name, in: path, required: true, schema: {type: string}}
    post:
      operationId: skipWebhookItem
      tags: [admin]
      x-role: admin
      summary: Never sends an item that is one of the webhook's `blockers`.
      parameters:
        - {$ref: "#/components/parameters/admin"}
      requestBody:
        required: true
        content:
          application/json:
            schema:
              type: object
              required: [room, offset]
              properties:
                room: {$ref: "#/components/schemas/RoomName"}
                offset: {$ref: "#/components/schemas/Offset"}
      responses:
        "204": {description: Done.}
        default: {$ref: "#/components/responses/AdminRefused"}
webhooks:
  room.items:
    post:
      operationId: roomItems
      tags: [webhooks]
      summary: A room's new items, in order and at least once. See webhooks.md.
      security: [{}]
      parameters: &signed
        - {$ref: "#/components/parameters/webhookId"}
        - {$ref: "#/components/parameters/webhookTimestamp"}
        - {$ref: "#/components/parameters/webhookSignature"}
      requestBody:
        required: true
        content:
          application/json:
            schema: {$ref: "#/components/schemas/RoomItemsEvent"}
      responses:
        2XX: {description: You have stored the event. Answer within 15 s.}
  room.unread:
    post:
      operationId: roomUnread
      tags: [webhooks]
      summary: Users have not read a message. See notifications.md.
      security: [{}]
      parameters: *signed
      requestBody:
        required: true
        content:
          application/json:
            schema: {$ref: "#/components/schemas/RoomUnreadEvent"}
      responses:
        2XX: {description: You have stored the event. Answer within 15 s.}
  room.cleared:
    post:
      operationId: roomCleared
      tags: [webhooks]
      summary: Notifications are out of date. It is not retried.
      security: [{}]
      parameters: *signed
      requestBody:
        required: true
        content:
          application/json:
            schema: {$ref: "#/components/schemas/RoomClearedEvent"}
      responses:
        2XX: {description: You have stored the event. Answer within 15 s.}
  check:
    post:
      operationId: checkMessages
      tags: [webhooks]
      summary: Asks whether messages may be stored. See checks.md. Only a check with a secret signs it.
      security: [{}]
      parameters: *signed
      requestBody:
        required: true
        content:
          application/json:
            schema: {$ref: "#/components/schemas/CheckRequest"}
      responses:
        "200":
          description: Your decisions.
          content:
            application/json:
              schema: {$ref: "#/components/schemas/CheckReply"}
components:
  securitySchemes:
    token: {type: http, scheme: bearer, bearerFormat: JWT}
  parameters:
    provider: {name: provider, in: path, required: true, description: Its name at `GET /v1/sign-in`., schema: {type: string, pattern: "^[a-z0-9-]{1,32}$"}}
    room: {name: room, in: path, required: true, schema: {$ref: "#/components/schemas/RoomName"}}
    life:
      name: life
      in: query
      description: Only this life of the room, as `create` and `join` return it. A former one is answered `recreated`.
      schema: {type: string, pattern: "^(0|[1-9a-f][0-9a-f]{0,7})-(0|[1-9a-f][0-9a-f]{0,14})-(0|[1-9a-f][0-9a-f]{0,6})$"}
    file: {name: id, in: path, required: true, description: The id of an upload., schema: {$ref: "#/components/schemas/Uuid"}}
    admin: {name: Roomkeeper-Admin, in: header, required: true, description: Any value. Browsers do not send it for other sites., schema: {type: string}}
    connection: {name: Roomkeeper-Connection, in: header, required: true, description: The data of the event `key`., schema: {type: string}}
    webhookId: {name: webhook-id, in: header, required: true, schema: {type: string}}
    webhookTimestamp: {name: webhook-timestamp, in: header, required: true, description: Seconds since the Unix epoch., schema: {type: string}}
    webhookSignature: {name: webhook-signature, in: header, required: true, description: As Standard Webhooks specifies., schema: {type: string}}
    tus: {name: Tus-Resumable, in: header, required: true, schema: {type: string, enum: ["1.0.0"]}}
    eventId: {name: id, in: query, description: Of the event. Sent again with the same one it has the same answer., schema: {$ref: "#/components/schemas/Uuid"}}
    timeoutMs: {name: timeout_ms, in: query, description: How long to wait for the answer., schema: {type: integer, format: int64, minimum: 1, maximum: 60000}}
  headers:
    UploadOffset: {description: The bytes that are durable., required: true, schema: {type: integer, format: int64, minimum: 0}}
    UploadLength: {required: true, schema: {type: integer, format: int64, minimum: 0}}
    UploadExpires: {description: When it is removed unless it gets more bytes. Absent once it is attached., schema: {type: string}}
  requestBodies:
    Grant:
      required: true
      content:
        application/json:
          schema:
            type: object
            required: [grant_type]
            properties:
              grant_type:
                type: string
                enum: [authorization_code, refresh_token, "urn:ietf:params:oauth:grant-type:device_code"]
              code: {type: string}
              redirect_uri: {type: string}
              code_verifier: {type: string}
              refresh_token: {type: string}
              device_code: {type: string}
    Event:
      required: true
      content:
        application/json:
          schema: {type: object, required: [type], properties: {type: {type: string}}, additionalProperties: true}
    Hold:
      required: true
      content:
        application/json:
          schema:
            type: object
            required: [ids]
            properties:
              ids: {type: array, minItems: 1, maxItems: 1000, uniqueItems: true, items: {$ref: "#/components/schemas/Uuid"}}
  responses:
    Done:
      description: Done.
      content: {application/json: {schema: {type: object}}}
    Events:
      description: Server-sent events, as events.md describes them.
      content: {text/event-stream: {schema: {type: string}}}
    Progress:
      description: How far the upload has come.
      headers:
        Upload-Offset: {$ref: "#/components/headers/UploadOffset"}
        Upload-Length: {$ref: "#/components/headers/UploadLength"}
        Upload-Expires: {$ref: "#/components/headers/UploadExpires"}
    RefusedHead:
      description: An error. A response to `HEAD` has no body.
    Begun:
      description: A session has begun. `token` is for all further requests.
      content:
        application/json:
          schema:
            type: object
            required: [answer, room, token, expires]
            properties:
              answer: {}
              room: {$ref: "#/components/schemas/RoomName"}
              token: {type: string}
              expires: {type: integer, format: int64}
    Elsewhere:
      description: Another node owns the room.
      headers:
        Location: {required: true, schema: {type: string}}
      content:
        application/json:
          schema:
            type: object
            required: [owner, url, epoch]
            properties:
              owner: {type: integer, format: int64}
              url: {type: string}
              epoch: {type: integer, format: int64}
              shard: {type: integer, format: int64}
    Refused:
      description: >
        An error. `unavailable`, `timeout` and `internal` (503, 504, 500) mean that the result is unknown: send the request again,
        with the same ids. Every other code is a definite no.
      content:
        application/json:
          schema:
            type: object
            required: [error]
            properties:
              error: {$ref: "#/components/schemas/Failure"}
    AdminRefused:
      description: >
        An error: 400 for a malformed request, 401 and 403 for the caller, 409 if the cluster refuses the change, and 503 if the
        outcome is unknown, so that you may retry.
      content:
        application/json:
          schema:
            type: object
            required: [error]
            properties:
              error: {description: "A text, or an object like that of the client port."}
    Health:
      description: The node's state, and if it is not ready, the reason.
      content:
        application/json:
          schema:
            type: object
            required: [status]
            properties:
              status: {type: string}
              reason: {type: string}
              cluster: {type: string, description: "With `/healthz`: who answers. Absent before the node has joined, as is `node`."}
              node: {type: integer, format: int64}
              process: {type: string, description: Drawn when the process starts.}
  schemas:
    RoomName: {type: string, minLength: 1, maxLength: 128, pattern: "^(~[^:\\x00-\\x1f\\x7f-\\x9f]+:[A-Za-z0-9._~:-]|[A-Za-z0-9_:-]|\\.[A-Za-z0-9_~:-]|\\.\\.[A-Za-z0-9._~:-])[A-Za-z0-9._~:-]*$"}
    Consumer: {description: "At most 128 bytes, and neither `.` nor `..`.", type: string, minLength: 1, maxLength: 128, pattern: "^([^.\\x00-\\x1f\\x7f-\\x9f]|\\.[^.\\x00-\\x1f\\x7f-\\x9f]|\\.\\.[^\\x00-\\x1f\\x7f-\\x9f])[^\\x00-\\x1f\\x7f-\\x9f]*$"}
    User: {type: string, minLength: 1, maxLength: 128}
    Actions: {type: array, minItems: 1, items: {type: string, enum: [publish, subscribe, history, create, delete, presence, manage]}}
    Uuid: {type: string, format: uuid}
    Offset: {type: integer, format: int64, minimum: 1, maximum: 9007199254740991}
    Time: {description: Milliseconds since the Unix epoch., type: integer, format: int64, minimum: 0, maximum: 9007199254740991}
    Data: {description: Any JSON value. It is delivered byte for byte.}
    Mentions:
      description: Whom a message mentions. Not in edits, redactions or parts, nor with `"unread":false`.
      type: object
      properties:
        users: {type: array, maxItems: 50, items: {$ref: "#/components/schemas/User"}}
        all: {description: Everyone. Needs `manage` in a room with more than 100 grants., type: boolean}
    Files:
      description: "A message's files: see protocol.md. Not in edits, redactions, reactions, parts or holds."
      type: array
      maxItems: 10
      items:
        type: object
        required: [id, name, size]
        properties:
          id: {description: A complete upload of the sender., $ref: "#/components/schemas/Uuid"}
          name: {description: "At most 255 bytes, without a path or control characters.", type: string, minLength: 1, maxLength: 255}
          type: {description: A media type without parameters., type: string, maxLength: 127, default: application/octet-stream}
          size: {type: integer, format: int64, minimum: 0, maximum: 9007199254740991}
          width: {type: integer, format: int64, minimum: 0, maximum: 4294967295}
          height: {type: integer, format: int64, minimum: 0, maximum: 4294967295}
          thumbnail: {description: "Another upload, of at most 256 KiB.", $ref: "#/components/schemas/Uuid"}
    Meta: {description: "A room's description, at most 4,096 bytes. By convention it has `title` and `picture`.", type: object, additionalProperties: true}
    NotifyLevel: {description: "`default` means `all` up to 100 grants, and otherwise `mentions`.", type: string, enum: [default, all, mentions, none]}
    ReactionTotal:
      type: object
      required: [data, users]
      properties:
        data: {description: "The kind: any JSON value."}
        users: {description: The number of distinct users., type: integer, format: int64, minimum: 1}
        own: {description: The ids of your own reactions., type: array, maxItems: 10, items: {$ref: "#/components/schemas/Uuid"}}
    Badge:
      type: object
      required: [rooms, messages, mentions]
      properties:
        rooms: {type: integer, format: int64, minimum: 0}
        messages: {type: integer, format: int64, minimum: 0}
        mentions: {type: integer, format: int64, minimum: 0}
    Item:
      type: object
      required: [offset, epoch, id, from, time]
      properties:
        offset: {$ref: "#/components/schemas/Offset"}
        epoch: {type: integer, format: int64, minimum: 1}
        id: {$ref: "#/components/schemas/Uuid"}
        from: {type: string}
        time: {$ref: "#/components/schemas/Time"}
        sent: {$ref: "#/components/schemas/Time"}
        via: {description: Only where no client published it., type: string}
        data: {$ref: "#/components/schemas/Data"}
        data_b64: {type: string}
        kind: {description: "Absent in a message. `edit`, `redaction`, `grant`, `revocation` or `erasure`; skip items of other kinds.", type: string}
        ref: {description: "The message that it replies to, edits or redacts.", $ref: "#/components/schemas/Uuid"}
        unread: {description: "`false` if the message does not count as unread.", type: boolean}
        stream: {description: "Its place in a stream. A part or end names the opening message in `ref`.", type: string, enum: [open, part, end]}
        mentions: {$ref: "#/components/schemas/Mentions"}
        files: {$ref: "#/components/schemas/Files"}
        thread: {description: "The reply stays in its thread, and is read there. Needs `ref`.", type: boolean}
        redacted: {description: The content of this message or edit was removed., type: boolean}
        content: {description: "An edit's new content: any JSON value."}
        content_b64: {type: string}
        user: {description: "The user of a grant, revocation or erasure.", type: string}
        actions: {$ref: "#/components/schemas/Actions"}
        edited: {description: "This and the following fields are only in pages.", $ref: "#/components/schemas/Time"}
        replies: {type: integer, format: int64, minimum: 1}
        reactions: {type: integer, format: int64, minimum: 1}
        latest_reactions: {type: array, items: {$ref: "#/components/schemas/Item"}}
        parts: {description: The data of a stream's parts., type: array, items: {}}
        progress: {type: string, enum: [streaming, ended, abandoned]}
        reaction_totals: {description: Most used first., type: array, maxItems: 50, items: {$ref: "#/components/schemas/ReactionTotal"}}
        unread_replies: {description: Only with `threads`., type: integer, format: int64, minimum: 1, maximum: 100}
    Proof: {description: Hashes in base64., type: array, items: {type: string, minLength: 44, maxLength: 44}}
    Member:
      type: object
      required: [user, since]
      properties:
        user: {type: string}
        device: {type: string}
        since: {$ref: "#/components/schemas/Time"}
    Options:
      type: object
      additionalProperties: false
      properties:
        retain_ms: {type: integer, format: int64, minimum: 1, maximum: 9007199254740991}
        retain_messages: {description: "Counts items: edits, reactions and grants too.", type: integer, format: int64, minimum: 1, maximum: 9007199254740991}
        retain_bytes: {type: integer, format: int64, minimum: 1, maximum: 9007199254740991}
        presence: {type: boolean}
        max_members: {type: integer, format: int64, minimum: 1, maximum: 4294967295}
        proofs: {type: boolean}
        access: {description: "With `granted`, users also need a grant. That is the default for a token with `manage` and no role.", type: string, enum: [token, granted]}
    Create:
      type: object
      properties:
        options: {$ref: "#/components/schemas/Options"}
        placement: {type: string, enum: [hash, least_loaded]}
        app: {type: string, pattern: "^[A-Za-z0-9._-]{1,64}$"}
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
              user: {$ref: "#/components/schemas/User"}
              actions: {$ref: "#/components/schemas/Actions"}
        if_missing: {description: "If the room exists, change nothing and succeed.", type: boolean}
        by: {description: "The user for whom a token with `manage` invites. A new member must not have blocked that user.", $ref: "#/components/schemas/User"}
    Created:
      type: object
      required: [owner, epoch, life]
      properties:
        owner: {type: integer, format: int64}
        epoch: {type: integer, format: int64}
        life: {type: string}
        existed: {description: "With `if_missing`: the room existed, and nothing was changed.", type: boolean}
    Room:
      type: object
      required: [room, life, owner, epoch, shard, placed, first, next, messages, bytes, options, replicas]
      properties:
        room: {$ref: "#/components/schemas/RoomName"}
        life: {type: string}
        owner: {type: integer, format: int64}
        epoch: {type: integer, format: int64}
        shard: {type: integer, format: int64}
        placed: {description: Whether it was put on another shard than its name hashes to., type: boolean}
        first: {type: integer, format: int64}
        next: {type: integer, format: int64}
        messages: {type: integer, format: int64}
        bytes: {description: Of the messages' data., type: integer, format: int64}
        options: {$ref: "#/components/schemas/Options"}
        meta: {$ref: "#/components/schemas/Meta"}
        receipts: {type: boolean}
        members: {description: Only in a room with presence., type: integer, format: int64}
        replicas: {type: array, items: {$ref: "#/components/schemas/RoomReplica"}}
    RoomReplica:
      type: object
      required: [node]
      properties:
        node: {type: integer, format: int64}
        lag: {description: Log entries behind the owner., type: integer, format: int64}
    RoomSummary:
      type: object
      required: [room, life, messages, first, next]
      properties:
        room: {$ref: "#/components/schemas/RoomName"}
        life: {type: string}
        owner: {type: integer, format: int64}
        messages: {type: integer, format: int64}
        first: {type: integer, format: int64}
        next: {type: integer, format: int64}
        members: {type: integer, format: int64}
        items: {type: array, items: {$ref: "#/components/schemas/Item"}}
        actions: {description: "The user's grant, if any.", $ref: "#/components/schemas/Actions"}
        unread: {description: Only with `consumer`., type: integer, format: int64, minimum: 0}
        retain_ms: {description: The room's option., type: integer, format: int64, minimum: 1}
        last: {description: "The newest message that counts as unread, with the content of its latest edit.", $ref: "#/components/schemas/Item"}
    Publish:
      type: object
      required: [messages]
      properties:
        messages:
          type: array
          minItems: 1
          maxItems: 1000
          items:
            type: object
            description: Needs either `data` or `data_b64`.
            required: [id]
            properties:
              id: {$ref: "#/components/schemas/Uuid"}
              data: {$ref: "#/components/schemas/Data"}
              data_b64: {type: string, contentEncoding: base64}
              sent: {$ref: "#/components/schemas/Time"}
              ref: {description: The message that it replies or reacts to. Not checked., $ref: "#/components/schemas/Uuid"}
              unread: {description: Whether it counts as unread., type: boolean, default: true}
              stream: {description: "Its place in a stream. A part or end names the opening message in `ref`.", type: string, enum: [open, part, end]}
              part_index: {description: "In a part or end: how many parts precede it. It is refused if the stream has fewer.", type: integer, format: int64, minimum: 0, maximum: 4294967295}
              mentions: {$ref: "#/components/schemas/Mentions"}
              files: {$ref: "#/components/schemas/Files"}
              thread: {description: "The reply stays in its thread, and is read there. Needs `ref`.", type: boolean}
        expect: {$ref: "#/components/schemas/Offset"}
        hold_ms: {type: integer, format: int64, minimum: 1, maximum: 86400000}
        timeout_ms: {description: "The server accepts 1 or more, but a time below 500 mostly ends in `timeout`.", type: integer, format: int64, minimum: 500, maximum: 60000}
    Edit:
      type: object
      required: [messages]
      properties:
        messages:
          type: array
          minItems: 1
          maxItems: 1000
          items:
            type: object
            required: [id, ref, data]
            properties:
              id: {$ref: "#/components/schemas/Uuid"}
              ref: {description: The id of the message to change., $ref: "#/components/schemas/Uuid"}
              data: {$ref: "#/components/schemas/Data"}
              sent: {$ref: "#/components/schemas/Time"}
        expect: {$ref: "#/components/schemas/Offset"}
        timeout_ms: {type: integer, format: int64, minimum: 500, maximum: 60000}
    Redact:
      type: object
      required: [messages]
      properties:
        messages:
          type: array
          minItems: 1
          maxItems: 1000
          items:
            type: object
            required: [id, ref]
            properties:
              id: {$ref: "#/components/schemas/Uuid"}
              ref: {description: The id of the message to change., $ref: "#/components/schemas/Uuid"}
              sent: {$ref: "#/components/schemas/Time"}
        expect: {$ref: "#/components/schemas/Offset"}
        timeout_ms: {type: integer, format: int64, minimum: 500, maximum: 60000}
    Published:
      type: object
      required: [epoch, offsets, duplicates]
      properties:
        epoch: {type: integer, format: int64}
        offsets: {type: array, items: {$ref: "#/components/schemas/Offset"}}
        duplicates: {type: array, items: {type: boolean}}
        held: {type: boolean}
        expires: {$ref: "#/components/schemas/Time"}
        answers: {description: "What the room's app answered, one for each message.", type: array, items: {}}
    Grant:
      type: object
      required: [user]
      additionalProperties: false
      properties:
        user: {$ref: "#/components/schemas/User"}
        actions: {description: "The default is publish, subscribe, history and presence.", $ref: "#/components/schemas/Actions"}
        since: {description: "`now` hides all before a new grant; `beginning` shows all that the granting user sees.", type: string, enum: [beginning, now]}
        unread: {description: "`false`: a new member starts with nothing unread.", type: boolean, default: true}
        by: {description: "The user for whom a token with `manage` invites. A new member must not have blocked that user.", $ref: "#/components/schemas/User"}
    UserState:
      type: object
      required: [blocked, locked_out]
      properties:
        blocked: {description: The oldest block first., type: array, items: {$ref: "#/components/schemas/User"}}
        locked_out: {description: Whether even a new token of the user is refused., type: boolean}
        valid_from: {description: The user's earlier tokens and devices do not count., $ref: "#/components/schemas/Time"}
    BlockChanged:
      type: object
      properties:
        pending: {description: "The change is stored, but some shards do not apply it yet.", type: boolean}
    Revoke:
      type: object
      additionalProperties: false
      properties:
        user: {description: The default is yourself., $ref: "#/components/schemas/User"}
    GrantChanged:
      type: object
      required: [offset]
      properties:
        offset: {description: "The offset of the change's item, or the room's last if nothing changed.", type: integer, format: int64, minimum: 0}
    Describe:
      type: object
      additionalProperties: false
      description: Needs at least one field.
      properties:
        meta: {description: "Replaces the description. `{}` removes it.", $ref: "#/components/schemas/Meta"}
        receipts: {type: boolean}
    Notify:
      type: object
      additionalProperties: false
      properties:
        user: {description: The default is yourself. Another user needs `manage` in the token., $ref: "#/components/schemas/User"}
        level: {$ref: "#/components/schemas/NotifyLevel"}
        muted_until: {$ref: "#/components/schemas/Time"}
        sent: {description: "When a change that has waited was made, by the cluster's clock. It does not replace a later one.", $ref: "#/components/schemas/Time"}
    NotifySetting:
      type: object
      required: [level]
      properties:
        level: {$ref: "#/components/schemas/NotifyLevel"}
        muted_until: {$ref: "#/components/schemas/Time"}
    Restrict:
      type: object
      required: [user, until]
      additionalProperties: false
      properties:
        user: {$ref: "#/components/schemas/User"}
        until: {description: 0 or a past time lifts the restriction., $ref: "#/components/schemas/Time"}
    Unread:
      type: object
      additionalProperties: false
      properties:
        users: {description: The default is yourself. Others need `manage` in the token., type: array, minItems: 1, maxItems: 100, items: {$ref: "#/components/schemas/User"}}
        prefix: {description: Only rooms whose names have this beginning., type: string, maxLength: 128}
    Badges:
      type: object
      required: [users]
      properties:
        users: {type: object, additionalProperties: {$ref: "#/components/schemas/Badge"}}
        incomplete: {description: "Some shards did not answer, so the counts may be too low.", type: boolean}
    Search:
      type: object
      description: Needs `q` or `has`.
      properties:
        q: {description: "The query, of which the first 256 bytes count: see search.md. It may be empty only with `has`.", type: string, maxLength: 65536}
        has: {description: Only messages with files., type: string, enum: [file]}
        prefix: {description: "As in a list of rooms. Ignored in a search of one room, as are `granted` and `partial`.", type: string, maxLength: 128}
        granted: {type: boolean}
        partial: {type: boolean}
        author: {$ref: "#/components/schemas/User"}
        ref: {description: Only the thread of this message., $ref: "#/components/schemas/Uuid"}
        from_time: {$ref: "#/components/schemas/Time"}
        to_time: {$ref: "#/components/schemas/Time"}
        fields: {description: 'JSON pointers to the texts within `data`. The default is "" and "/text".', type: array, maxItems: 8, items: {type: string, maxLength: 128, pattern: "^(/.*)?$"}}
        limit: {type: integer, format: int64, minimum: 1, maximum: 100, default: 20}
        after: {description: The `next` of the previous reply., type: string, minLength: 1, maxLength: 512}
    Hits:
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
    HoldOffsets:
      type: object
      required: [offsets]
      properties:
        offsets: {type: array, items: {$ref: "#/components/schemas/Offset"}}
    Failure:
      type: object
      required: [code, message, retry]
      properties:
        code: {type: string, enum: [bad_request, unauthorized, forbidden, not_found, already_exists, conflict, invalid, trimmed, recreated, too_late, gone, too_large, rate_limited, unavailable, timeout, internal]}
        cause:
          type: string
          description: >
            Tells apart errors of one code: `token_revoked`, `no_grant`, `restricted`, `no_message`, `no_upload`, `no_file`,
            `storage_limit`, `disk_full`, `check_unavailable`, `file_storage_unavailable`, `not_owner`, `file_lost`,
            `shard_full`, `node_busy`, `too_many_uploads`, `upload_stalled`, `revoked_meanwhile` or `read_only`. Treat an unknown cause as none.
        message: {type: string}
        retry: {type: boolean}
        first: {description: "With `trimmed`: the first offset that is kept.", type: integer, format: int64}
        next: {description: "With the `conflict` of an `expect`: the room's next offset.", type: integer, format: int64}
        until: {description: "With the cause `restricted`: its end.", $ref: "#/components/schemas/Time"}
        retry_after_ms: {type: integer, format: int64}
        items: {description: "With `invalid`: the refused messages.", type: array, items: {$ref: "#/components/schemas/RefusedItem"}}
    RefusedItem:
      type: object
      required: [index, id, reason]
      properties:
        index: {type: integer, format: int64}
        id: {$ref: "#/components/schemas/Uuid"}
        reason: {type: string}
    OptionsChange:
      type: object
      required: [options]
      properties:
        options:
          type: object
          description: A number sets a limit, and `null` removes it.
          additionalProperties: false
          properties:
            retain_ms: {type: [integer, "null"], format: int64, minimum: 1, maximum: 9007199254740991}
            retain_messages: {type: [integer, "null"], format: int64, minimum: 1, maximum: 9007199254740991}
            retain_bytes: {type: [integer, "null"], format: int64, minimum: 1, maximum: 9007199254740991}
            max_members: {type: [integer, "null"], format: int64, minimum: 1, maximum: 4294967295}
    ChangedOptions:
      type: object
      required: [options]
      properties:
        options: {$ref: "#/components/schemas/Options"}
    Cluster:
      type: object
      required: [cluster, node, version, format, newest_format, meta_leader, nodes, shards]
      properties:
        cluster: {$ref: "#/components/schemas/Uuid"}
        node: {description: The node that answers., type: integer, format: int64}
        version: {type: string}
        format: {type: integer, format: int64}
        newest_format: {type: integer, format: int64}
        meta_leader: {type: [integer, "null"], format: int64}
        awaits_nodes: {description: It serves nothing until more initial nodes have joined., type: boolean}
        not_ready: {description: Why the node that answers is not ready., type: string}
        warnings: {type: array, items: {type: string}}
        nodes: {type: array, items: {$ref: "#/components/schemas/Node"}}
        shards: {type: array, items: {$ref: "#/components/schemas/Shard"}}
        transfers: {type: array, items: {$ref: "#/components/schemas/Transfer"}}
        moves: {type: array, items: {$ref: "#/components/schemas/ShardMove"}}
        survival: {$ref: "#/components/schemas/Survival"}
        shard_usage: {type: array, items: {$ref: "#/components/schemas/ShardUsage"}}
    Node:
      type: object
      required: [node, url, admin, zone, weight, state, votes, alive]
      properties:
        node: {type: integer, format: int64}
        url: {type: string}
        peer: {type: string}
        admin: {type: [string, "null"]}
        zone: {type: [string, "null"]}
        weight: {type: integer, format: int64}
        state: {description: "Such as `active`, `draining` or `lost`.", type: string}
        votes: {type: boolean}
        alive: {type: boolean}
        load: {$ref: "#/components/schemas/NodeLoad"}
    NodeLoad:
      type: object
      required: [messages_per_s, bytes_per_s, deliveries_per_s, subscribers, age_ms]
      properties:
        messages_per_s: {type: integer, format: int64}
        bytes_per_s: {type: integer, format: int64}
        deliveries_per_s: {type: integer, format: int64}
        subscribers: {type: integer, format: int64}
        age_ms: {type: integer, format: int64}
    Shard:
      type: object
      required: [shard, owner, epoch, preferred, replicas]
      properties:
        shard: {type: integer, format: int64}
        owner: {type: [integer, "null"], format: int64}
        epoch: {type: integer, format: int64}
        preferred: {type: [integer, "null"], format: int64}
        missing_voters: {type: integer, format: int64}
        replicas: {type: array, items: {$ref: "#/components/schemas/Replica"}}
        moving_to: {type: array, items: {type: integer, format: int64}}
    Replica:
      type: object
      required: [node, replica, lag]
      properties:
        node: {type: integer, format: int64}
        replica: {type: integer, format: int64}
        lag: {description: Entries behind the owner. Only the owner knows it., type: [integer, "null"], format: int64}
        quarantined: {type: boolean}
    Transfer:
      description: A replica that catches up. Without a shard, it is one of meta.
      type: object
      required: [shard, from, to, phase, sent_bytes, total_bytes, entries_behind, elapsed_ms]
      properties:
        shard: {type: [integer, "null"], format: int64}
        from: {type: integer, format: int64}
        to: {type: integer, format: int64}
        phase: {type: string, enum: [queued, exporting, sending, installing, replaying]}
        sent_bytes: {type: integer, format: int64}
        total_bytes: {type: integer, format: int64}
        entries_behind: {type: integer, format: int64}
        elapsed_ms: {type: integer, format: int64}
        obstacle: {type: string, enum: [no_space, stalled, repeating, too_slow]}
    ShardMove:
      type: object
      required: [shard, from, to, at, reason]
      properties:
        shard: {type: integer, format: int64}
        from: {type: integer, format: int64}
        to: {type: integer, format: int64}
        at: {$ref: "#/components/schemas/Time"}
        reason: {type: string}
    ShardUsage:
      type: object
      required: [shard, owner, messages_per_s, bytes_per_s, deliveries_per_s, subscribers, size_bytes]
      properties:
        shard: {type: integer, format: int64}
        owner: {type: integer, format: int64}
        messages_per_s: {type: integer, format: int64}
        bytes_per_s: {type: integer, format: int64}
        deliveries_per_s: {type: integer, format: int64}
        subscribers: {type: integer, format: int64}
        size_bytes: {type: integer, format: int64}
    Survival:
      type: object
      required: [nodes, critical_nodes, zones, critical_zones, backup_age_s, is_single_node, gaps]
      properties:
        nodes: {description: How many more nodes the cluster can lose., type: integer, format: int64}
        critical_nodes: {type: array, items: {type: integer, format: int64}}
        zones: {description: It can lose any one of these., type: array, items: {type: string}}
        critical_zones: {type: array, items: {type: string}}
        backup_age_s: {type: [integer, "null"], format: int64}
        is_single_node: {type: boolean}
        gaps: {type: array, items: {$ref: "#/components/schemas/Gap"}}
    Gap:
      type: object
      required: [kind, text, remedy, is_deliberate]
      properties:
        kind: {description: "Such as `node`, `zone` or `backup`.", type: string}
        text: {type: string}
        remedy: {type: string}
        is_deliberate: {type: boolean}
    AdminRoute:
      type: object
      required: [method, path, role, query, is_private, about]
      properties:
        method: {type: string}
        path: {type: string}
        role: {type: string, enum: [viewer, operator, admin]}
        query: {type: array, items: {type: string}}
        is_private: {description: Whether it needs a token on loopback too., type: boolean}
        about: {type: string}
    Deployment:
      type: object
      required: [version, code_of, bytes, by, at_ms]
      properties:
        version: {type: integer, format: int64}
        code_of: {description: The version that its code came with. 0 if the app was removed., type: integer, format: int64}
        bytes: {type: integer, format: int64}
        by: {type: string}
        at_ms: {$ref: "#/components/schemas/Time"}
    Deployed:
      type: object
      required: [version, changed]
      properties:
        version: {type: integer, format: int64}
        changed: {description: Whether another version ran before., type: boolean}
    BackupName:
      type: object
      required: [cluster, time]
      properties:
        cluster: {$ref: "#/components/schemas/Uuid"}
        time: {$ref: "#/components/schemas/Time"}
    Check:
      type: object
      required: [name, rooms, service, timeout_ms, on_failure, signed]
      properties:
        name: {type: string}
        rooms: {type: array, items: {type: string}}
        service: {type: string}
        timeout_ms: {type: integer, format: int64}
        on_failure: {type: string, enum: [retry, accept, refuse]}
        signed: {type: boolean}
        error: {description: Why no message passes it., type: string}
    CheckChange:
      description: A new check needs `rooms` and `service`. With `replace`, omitted fields stay.
      type: object
      properties:
        rooms: {description: Patterns such as `dm:*`., type: array, items: {type: string}}
        service: {type: string}
        timeout_ms: {type: integer, format: int64}
        on_failure: {type: string, enum: [retry, accept, refuse]}
        secret: {description: "`whsec_` and at least 24 bytes in base64.", type: string}
        initial_secret: {description: A secret that only a check without one takes., type: string}
        replace: {type: boolean}
    Tally:
      type: object
      required: [name, count, bytes, node]
      properties:
        name: {type: string}
        count: {type: integer, format: int64}
        bytes: {type: integer, format: int64}
        node: {type: integer, format: int64}
        reason: {description: The limit behind the latest refusal., type: string}
    NodeSettings:
      type: object
      required: [node, settings]
      properties:
        node: {type: integer, format: int64}
        settings: {type: array, items: {$ref: "#/components/schemas/Setting"}}
        error: {type: string}
    Setting:
      type: object
      required: [key, value, origin]
      properties:
        key: {type: string}
        value: {description: Null if it is unset.}
        origin: {type: string, enum: [default, file, environment, flag]}
    NodeReport:
      type: object
      required: [node, zone, peer]
      properties:
        node: {type: integer, format: int64}
        zone: {type: [string, "null"]}
        peer: {type: [string, "null"]}
        report: {description: For `doctor`. Its fields change between releases., type: object, additionalProperties: true}
        error: {type: string}
        port: {description: What the peer port of a silent node does.}
    ClusterEvent:
      type: object
      required: [number, at_ms, kind, reason]
      properties:
        number: {type: integer, format: int64}
        at_ms: {$ref: "#/components/schemas/Time"}
        kind: {description: "Such as `election`, `hand_over` or `move`.", type: string}
        shard: {type: integer, format: int64}
        epoch: {type: integer, format: int64}
        from: {type: integer, format: int64}
        to: {type: integer, format: int64}
        reason: {type: string}
        duration_ms: {type: integer, format: int64}
    NodeEvents:
      type: object
      required: [node, events]
      properties:
        node: {type: integer, format: int64}
        events: {type: array, items: {$ref: "#/components/schemas/ClusterEvent"}}
        error: {type: string}
    AppLine:
      type: object
      required: [number, at_ms, app, room, level, text]
      properties:
        number: {type: integer, format: int64}
        at_ms: {$ref: "#/components/schemas/Time"}
        app: {type: string}
        room: {type: [string, "null"]}
        level: {type: string}
        text: {type: string}
    NodeLogs:
      type: object
      required: [node, events]
      properties:
        node: {type: integer, format: int64}
        events: {type: array, items: {$ref: "#/components/schemas/AppLine"}}
        error: {type: string}
    RoomSize:
      type: object
      required: [room, shard, messages, bytes]
      properties:
        room: {$ref: "#/components/schemas/RoomName"}
        shard: {type: integer, format: int64}
        messages: {type: integer, format: int64}
        bytes: {type: integer, format: int64}
    DeletedRoom:
      type: object
      required: [room, life, deleted, expires, messages, bytes]
      properties:
        room: {$ref: "#/components/schemas/RoomName"}
        life: {type: string}
        deleted: {$ref: "#/components/schemas/Time"}
        expires: {description: When it is purged at the latest., $ref: "#/components/schemas/Time"}
        messages: {type: integer, format: int64}
        bytes: {type: integer, format: int64}
    Keeping:
      type: object
      required: [keeping]
      properties:
        keeping: {type: boolean}
    Erasure:
      type: object
      required: [user, by, began, finished, counts, id, stage, pending, shards, cluster]
      properties:
        user: {$ref: "#/components/schemas/User"}
        by: {type: string}
        began: {$ref: "#/components/schemas/Time"}
        finished: {description: When the last shard was done., type: [integer, "null"], format: int64}
        counts: {$ref: "#/components/schemas/ErasureCounts"}
        alias: {description: What rooms show in place of the name., type: string}
        deletes_empty_groups: {type: boolean}
        id: {$ref: "#/components/schemas/Uuid"}
        stage: {type: string, enum: [rooms, private_rooms]}
        pending: {description: The shards that have not finished the stage., type: array, items: {type: integer, format: int64}}
        checkpoints: {description: Internal., type: object, additionalProperties: true}
        reaches_unknown_authors: {type: boolean}
        shards: {type: integer, format: int64}
        cluster: {$ref: "#/components/schemas/Uuid"}
    ErasureCounts:
      type: object
      required: [messages, grants, cursors, holds, sessions, private_rooms, apps_told, apps_refused, apps_failed, failed_rooms]
      properties:
        messages: {type: integer, format: int64}
        grants: {type: integer, format: int64}
        cursors: {type: integer, format: int64}
        holds: {type: integer, format: int64}
        sessions: {type: integer, format: int64}
        private_rooms: {type: integer, format: int64}
        apps_told: {type: integer, format: int64}
        apps_refused: {type: integer, format: int64}
        apps_failed: {type: integer, format: int64}
        failed_rooms: {description: The first three whose app failed., type: array, items: {$ref: "#/components/schemas/RoomName"}}
    ScheduledErasure:
      type: object
      required: [user, by, due, revoke_for_ms, state]
      properties:
        user: {$ref: "#/components/schemas/User"}
        by: {type: string}
        due: {$ref: "#/components/schemas/Time"}
        revoke_for_ms: {type: integer, format: int64}
        state: {type: string, enum: [waiting, suspended, starting]}
    NodeFiles:
      type: object
      required: [node]
      properties:
        node: {type: integer, format: int64}
        usage: {$ref: "#/components/schemas/FileUsage"}
        error: {type: string}
    FileUsage:
      type: object
      required: [place, max_bytes, shard_max_bytes, keep_removed_s, backups_kept_s, shards, readers]
      properties:
        place: {description: Null if new files are embedded., type: [string, "null"]}
        max_bytes: {type: integer, format: int64}
        shard_max_bytes: {type: integer, format: int64}
        keep_removed_s: {type: integer, format: int64}
        backups_kept_s: {type: [integer, "null"], format: int64}
        shards: {type: array, items: {$ref: "#/components/schemas/ShardFiles"}}
        readers: {type: array, items: {$ref: "#/components/schemas/FileReader"}}
    ShardFiles:
      type: object
      required: [shard, embedded_bytes]
      properties:
        shard: {type: integer, format: int64}
        embedded_bytes: {type: integer, format: int64}
    FileReader:
      description: A cluster that may still read adopted objects.
      type: object
      required: [cluster, adopted, silence_s]
      properties:
        cluster: {$ref: "#/components/schemas/Uuid"}
        adopted: {$ref: "#/components/schemas/Uuid"}
        silence_s: {type: integer, format: int64}
    Limit:
      type: object
      properties:
        messages_per_second: {type: [integer, "null"], format: int64}
        bytes: {type: [integer, "null"], format: int64}
    LimitUsage:
      type: object
      required: [subject, limit, usage]
      properties:
        subject: {type: string}
        limit: {$ref: "#/components/schemas/Limit"}
        usage: {oneOf: [{$ref: "#/components/schemas/Usage"}, {type: "null"}]}
    Usage:
      type: object
      required: [messages_per_second, bytes, refused]
      properties:
        messages_per_second: {type: number, format: double}
        bytes: {type: integer, format: int64}
        refused: {type: integer, format: int64}
    LostShard:
      type: object
      required: [shard, lost, known, copies]
      properties:
        shard: {type: integer, format: int64}
        lost: {description: The nodes of its lost voters., type: array, items: {type: integer, format: int64}}
        known: {description: The last entry that one of them had., oneOf: [{$ref: "#/components/schemas/LogPosition"}, {type: "null"}]}
        copies: {description: The best first., type: array, items: {$ref: "#/components/schemas/ShardCopy"}}
        objection: {description: Why it must not be recovered., type: string}
    ShardCopy:
      type: object
      required: [node, replica, last, quarantined]
      properties:
        node: {type: integer, format: int64}
        replica: {type: integer, format: int64}
        last: {oneOf: [{$ref: "#/components/schemas/LogPosition"}, {type: "null"}]}
        quarantined: {type: boolean}
    LogPosition:
      type: object
      required: [epoch, index]
      properties:
        epoch: {type: integer, format: int64}
        index: {type: integer, format: int64}
    TokenSubject:
      description: Exactly one of these fields.
      type: object
      properties:
        user: {type: string}
        id: {description: A token's `jti`., type: string}
        key: {description: A key's `kid`., type: string}
    Revocation:
      type: object
      required: [subject, issued_before, until, by, at]
      properties:
        subject: {$ref: "#/components/schemas/TokenSubject"}
        issued_before: {type: [integer, "null"], format: int64}
        until: {type: integer, format: int64}
        by: {type: string}
        at: {$ref: "#/components/schemas/Time"}
    Unconfirmed:
      type: object
      required: [unconfirmed]
      properties:
        unconfirmed: {description: The nodes that have not confirmed the change., type: array, items: {type: integer, format: int64}}
    Service:
      type: object
      required: [name, url, headers, apps]
      properties:
        name: {type: string}
        url: {description: "Without user, password and query.", type: string}
        headers: {description: Only their names., type: array, items: {type: string}}
        apps: {description: Null allows all apps., type: [array, "null"], items: {type: string}}
        error: {type: string}
    ServiceChange:
      description: A new service needs `url`. With `replace`, omitted fields stay.
      type: object
      properties:
        url: {type: string}
        headers: {type: object, additionalProperties: {type: string}}
        keep_headers: {description: Makes empty `headers` count as omitted., type: boolean}
        apps: {description: The apps that may call it. Null allows all., type: [array, "null"], items: {type: string}}
        replace: {type: boolean}
    TokenKeys:
      type: object
      required: [keys]
      properties:
        keys: {type: array, items: {$ref: "#/components/schemas/TokenKey"}}
        unconfirmed: {description: The nodes that have not confirmed the change., type: array, items: {type: integer, format: int64}}
    TokenKey:
      type: object
      required: [id, fingerprint, is_retired, is_accepted, is_of_other_authority]
      properties:
        id: {type: string}
        fingerprint: {type: string}
        public_pem: {type: string}
        is_retired: {type: boolean}
        is_accepted: {type: boolean}
        is_of_other_authority: {type: boolean}
    NodeVersion:
      type: object
      required: [node]
      properties:
        node: {type: integer, format: int64}
        version: {description: Absent if the node does not answer., type: string}
        format: {type: integer, format: int64}
        newest_format: {type: integer, format: int64}
    Verification:
      type: object
      required: [shard, pass, due, bytes, obstacle, last]
      properties:
        shard: {type: integer, format: int64}
        pass: {description: "The number of the pass that is running, or next.", type: integer, format: int64}
        due: {$ref: "#/components/schemas/Time"}
        bytes: {type: integer, format: int64}
        obstacle: {type: [string, "null"]}
        last: {oneOf: [{$ref: "#/components/schemas/Verdict"}, {type: "null"}]}
    Verdict:
      type: object
      required: [pass, finished, findings, is_replaced]
      properties:
        pass: {type: integer, format: int64}
        finished: {$ref: "#/components/schemas/Time"}
        findings: {$ref: "#/components/schemas/Findings"}
        is_replaced: {description: Whether the damaged replicas are being rebuilt., type: boolean}
    Findings:
      type: object
      required: [bytes, differing, damaged]
      properties:
        bytes: {type: integer, format: int64}
        differing: {type: array, items: {$ref: "#/components/schemas/ReplicaName"}}
        damaged: {type: array, items: {$ref: "#/components/schemas/Damage"}}
    Damage:
      type: object
      required: [member, reason]
      properties:
        member: {$ref: "#/components/schemas/ReplicaName"}
        reason: {type: string}
    ReplicaName:
      type: object
      required: [node, replica]
      properties:
        node: {type: integer, format: int64}
        replica: {type: integer, format: int64}
    FileCheck:
      type: object
      required: [node, due, is_running, bytes, obstacle, damaged, last]
      properties:
        node: {type: integer, format: int64}
        due: {$ref: "#/components/schemas/Time"}
        is_running: {type: boolean}
        bytes: {type: integer, format: int64}
        obstacle: {type: [string, "null"]}
        damaged: {type: array, items: {$ref: "#/components/schemas/DamagedFile"}}
        last: {oneOf: [{$ref: "#/components/schemas/CheckedFiles"}, {type: "null"}]}
    DamagedFile:
      type: object
      required: [path, replica, reason, is_gone]
      properties:
        path: {type: string}
        replica: {description: Its shard and its replica., type: [array, "null"], items: {type: integer, format: int64}}
        reason: {type: string}
        is_gone: {description: Whether the node has stopped using it., type: boolean}
    CheckedFiles:
      type: object
      required: [finished, bytes]
      properties:
        finished: {$ref: "#/components/schemas/Time"}
        bytes: {type: integer, format: int64}
    Webhook:
      type: object
      required: [name, rooms, url, since, batch, lag_items, lag_ms, failing_rooms, delivered, missed, failures, last_error, last_missed, blockers]
      properties:
        name: {type: string}
        rooms: {type: array, items: {type: string}}
        url: {description: "Without user, password and query.", type: string}
        since: {$ref: "#/components/schemas/Time"}
        batch: {$ref: "#/components/schemas/BatchLimits"}
        notify: {$ref: "#/components/schemas/NotifyOptions"}
        lag_items: {type: integer, format: int64}
        lag_ms: {type: integer, format: int64}
        failing_rooms: {type: integer, format: int64}
        delivered: {type: integer, format: int64}
        missed: {type: integer, format: int64}
        failures: {$ref: "#/components/schemas/WebhookFailures"}
        last_error: {oneOf: [{$ref: "#/components/schemas/Incident"}, {type: "null"}]}
        last_missed: {oneOf: [{$ref: "#/components/schemas/Incident"}, {type: "null"}]}
        blockers: {description: The items that the receiver keeps refusing., type: array, items: {$ref: "#/components/schemas/Blocker"}}
    WebhookChange:
      description: A new webhook needs `rooms`, `url` and a secret. With `replace`, omitted fields stay.
      type: object
      properties:
        rooms: {description: Patterns such as `chat:*`. They cannot change., type: array, items: {type: string}}
        url: {type: string}
        secret: {description: "`whsec_` and at least 24 bytes in base64.", type: string}
        initial_secret: {description: A secret that only a new webhook takes., type: string}
        replace: {type: boolean}
        batch: {$ref: "#/components/schemas/BatchLimits"}
        notify: {description: Makes a new webhook a notifying one., $ref: "#/components/schemas/NotifyOptions"}
    BatchLimits:
      type: object
      properties:
        items: {type: [integer, "null"], format: int64}
        bytes: {type: [integer, "null"], format: int64}
    NotifyOptions:
      type: object
      properties:
        delay_ms: {description: How long users have to read a message., type: integer, format: int64}
        repeat_ms: {description: A room reminds its users once in this time., type: integer, format: int64}
        content: {description: Whether events have the messages' data., type: boolean}
    WebhookFailures:
      type: object
      required: [status, timeout, network, storage]
      properties:
        status: {type: integer, format: int64}
        timeout: {type: integer, format: int64}
        network: {type: integer, format: int64}
        storage: {type: integer, format: int64}
    Incident:
      type: object
      required: [time, room, message]
      properties:
        time: {$ref: "#/components/schemas/Time"}
        room: {type: [string, "null"]}
        message: {type: string}
    Blocker:
      type: object
      required: [room, life, offset]
      properties:
        room: {$ref: "#/components/schemas/RoomName"}
        life: {type: string}
        offset: {$ref: "#/components/schemas/Offset"}
    WebhookEvent:
      description: Any event. Read `type`, and then decode the body as that event. Skip unknown types.
      type: object
      required: [type, timestamp, data]
      properties:
        type: {type: string}
        timestamp: {type: string}
        data: {}
    RoomItemsEvent:
      type: object
      required: [type, timestamp, data]
      properties:
        type: {type: string, enum: [room.items]}
        timestamp: {description: In RFC 3339., type: string}
        data: {$ref: "#/components/schemas/RoomItems"}
    RoomUnreadEvent:
      type: object
      required: [type, timestamp, data]
      properties:
        type: {type: string, enum: [room.unread]}
        timestamp: {description: In RFC 3339., type: string}
        data: {$ref: "#/components/schemas/RoomUnread"}
    RoomClearedEvent:
      type: object
      required: [type, timestamp, data]
      properties:
        type: {type: string, enum: [room.cleared]}
        timestamp: {description: In RFC 3339., type: string}
        data: {$ref: "#/components/schemas/RoomCleared"}
    RoomItems:
      type: object
      required: [room, life, items]
      properties:
        room: {$ref: "#/components/schemas/RoomName"}
        life: {type: string}
        items: {description: Consecutive items. The last one of a deleted room has the kind `deletion`., type: array, items: {$ref: "#/components/schemas/Item"}}
        missed: {$ref: "#/components/schemas/Missed"}
    Missed:
      description: Items that were removed before they were delivered, including both offsets.
      type: object
      required: [first, last]
      properties:
        first: {$ref: "#/components/schemas/Offset"}
        last: {$ref: "#/components/schemas/Offset"}
    RoomUnread:
      type: object
      required: [room, life, tag, messages, users]
      properties:
        room: {$ref: "#/components/schemas/RoomName"}
        life: {type: string}
        tag: {description: "A hash of the room's name, under which its notifications replace each other.", type: string}
        meta: {$ref: "#/components/schemas/Meta"}
        messages: {description: Show each user only the one at their `offset`., type: array, items: {$ref: "#/components/schemas/Item"}}
        users: {type: array, items: {$ref: "#/components/schemas/Recipient"}}
    Recipient:
      type: object
      required: [user, reason, offset, unread]
      properties:
        user: {$ref: "#/components/schemas/User"}
        reason: {type: string, enum: [mention, reply, message]}
        offset: {$ref: "#/components/schemas/Offset"}
        unread: {type: integer, format: int64}
        mentions: {type: integer, format: int64}
        replaces: {description: "The cleared notification whose place it takes, silently.", $ref: "#/components/schemas/Offset"}
        valid_from: {description: Skip the devices that registered before it., $ref: "#/components/schemas/Time"}
    RoomCleared:
      type: object
      required: [room, life, tag, users]
      properties:
        room: {$ref: "#/components/schemas/RoomName"}
        life: {type: string}
        tag: {type: string}
        users: {type: array, items: {$ref: "#/components/schemas/ClearedUser"}}
    ClearedUser:
      type: object
      required: [user, offset]
      properties:
        user: {$ref: "#/components/schemas/User"}
        offset: {$ref: "#/components/schemas/Offset"}
    CheckRequest:
      type: object
      required: [room, from, messages]
      properties:
        room: {$ref: "#/components/schemas/RoomName"}
        from: {type: string}
        messages: {type: array, items: {$ref: "#/components/schemas/CheckedMessage"}}
    CheckedMessage:
      type: object
      required: [id]
      properties:
        id: {$ref: "#/components/schemas/Uuid"}
        kind: {type: string, enum: [edit]}
        ref: {$ref: "#/components/schemas/Uuid"}
        data: {$ref: "#/components/schemas/Data"}
        data_b64: {type: string}
        mentions: {$ref: "#/components/schemas/Mentions"}
        thread: {type: boolean}
        files: {$ref: "#/components/schemas/Files"}
        unread: {type: boolean}
        stream: {type: string, enum: [open, part, end]}
    CheckReply:
      type: object
      required: [results]
      properties:
        results: {description: One for each message., type: array, items: {$ref: "#/components/schemas/CheckResult"}}
    CheckResult:
      description: Exactly one of these fields.
      type: object
      properties:
        ok: {description: Only `true`., type: boolean}
        refuse: {description: The reason that the sender sees., type: string}
