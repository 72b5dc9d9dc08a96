openapi: 3.1.0
info:
  title: Roomkeeper, plain HTTP
  version: "1"
  summary: Rooms over plain HTTP. For WebSockets see asyncapi.yaml.
  description: >
    Any node takes any request. A node that does not own the room answers `307` with the owner's URL, or relays the request if
    it has `?route=proxy`, an `Origin` or an `Authorization` header. A cluster with keys needs a token for everything but health.
    An unknown query parameter is answered 400. docs/protocol.md explains each command.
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
paths:
  /v1/rooms:
    get:
      operationId: rooms
      tags: [rooms]
      summary: Lists rooms by name.
      parameters:
        - {name: prefix, in: query, description: Only names with this beginning., schema: {type: string, maxLength: 128}}
        - {name: after, in: query, description: Only names after this one., schema: {type: string, maxLength: 128}}
        - {name: limit, in: query, schema: {type: integer, minimum: 1, maximum: 1000, default: 100}}
        - {name: page, in: query, description: Adds this many of each room's first messages., schema: {type: integer, minimum: 0, maximum: 100}}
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
            schema:
              type: object
              required: [options]
              properties:
                options:
                  type: object
                  description: A number sets a limit, and `null` removes it.
                  additionalProperties: false
                  properties:
                    retain_ms: {type: [integer, "null"], minimum: 1, maximum: 9007199254740991}
                    retain_messages: {type: [integer, "null"], minimum: 1, maximum: 9007199254740991}
                    retain_bytes: {type: [integer, "null"], minimum: 1, maximum: 9007199254740991}
                    max_members: {type: [integer, "null"], minimum: 1, maximum: 4294967295}
      responses:
        "200":
          description: All options of the room.
          content:
            application/json:
              schema:
                type: object
                required: [options]
                properties:
                  options: {$ref: "#/components/schemas/Options"}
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
        - {name: retain_ms, in: query, schema: {type: integer, minimum: 1, maximum: 9007199254740991}}
        - {name: retain_messages, in: query, schema: {type: integer, minimum: 1, maximum: 9007199254740991}}
        - {name: retain_bytes, in: query, schema: {type: integer, minimum: 1, maximum: 9007199254740991}}
      responses:
        "200":
          description: The count at this moment.
          content:
            application/json:
              schema:
                type: object
                required: [messages, items, partial]
                properties:
                  messages: {type: integer, description: The messages that people see.}
                  items: {type: integer, description: "All items, including edits, reactions and grants."}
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
        - {name: limit, in: query, schema: {type: integer, minimum: 1, maximum: 1000, default: 100}}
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
                      properties: {key: {type: string}, at: {type: integer, description: Unix time in milliseconds.}, event: {}}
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
          content: {application/x-ndjson: {schema: {}}}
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
                  messages: {type: integer, minimum: 0}
                  known: {type: integer, minimum: 0, description: "The messages that an append has skipped, because the room had them."}
                  changed_grants: {type: integer, minimum: 0, description: How many changes of grants an append has made.}
                  changed_options: {type: object, description: The `access` and the limits of retention that the cluster's settings have given the room in place of the file's.}
                  left_out: {type: object, description: "How many lines were not stored as they are, by their kind. `expired` counts the messages that are too old for the room's retention.", additionalProperties: {type: integer, minimum: 1}}
                  kept_removals: {type: boolean, description: Whether the removals since the export were applied. False only while a node runs an earlier release.}
                  unsorted_line: {type: integer, minimum: 1, description: The first line whose message is older than the one before it. Absent if the times are in order.}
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
        - name: from
          in: query
          schema:
            oneOf:
              - {type: integer, minimum: 1, maximum: 9007199254740991}
              - {type: string, enum: [beginning, latest]}
        - {name: to, in: query, description: The last offset; needs `from`., schema: {type: integer, minimum: 1, maximum: 9007199254740991}}
        - {name: last, in: query, description: "The newest messages, this many. Not together with `from` or `to`.", schema: {type: integer, minimum: 1, maximum: 9007199254740991}}
        - {name: limit, in: query, schema: {type: integer, minimum: 1, maximum: 1000, default: 100}}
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
        - {name: limit, in: query, schema: {type: integer, minimum: 1, maximum: 1000, default: 100}}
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
                        unread: {type: integer}
                        mentions: {type: integer}
                        badge: {type: integer, description: What the room adds to the user's badge.}
                  replacements:
                    description: For the other users, an older message that notifies them instead.
                    type: object
                    additionalProperties:
                      type: object
                      required: [offset, reason]
                      properties:
                        offset: {$ref: "#/components/schemas/Offset"}
                        reason: {enum: [mention, reply, message]}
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
        - {name: Upload-Length, in: header, required: true, schema: {type: integer, minimum: 0}}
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
        - {name: Upload-Offset, in: header, required: true, description: The upload's current offset., schema: {type: integer, minimum: 0}}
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
      - {name: download, in: query, description: "`1` makes browsers save the file.", schema: {type: integer, enum: [0, 1], default: 0}}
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
          content: {"*/*": {}}
        "206":
          description: The range.
          content: {"*/*": {}}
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
                offset: {type: integer, minimum: 0, maximum: 9007199254740991}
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
                  committed: {type: integer, minimum: 0}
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
                  committed: {type: integer, minimum: 0}
                  unread: {type: integer, minimum: 0}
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
        - {name: limit, in: query, schema: {type: integer, minimum: 1, maximum: 250, default: 100}}
        - {name: size, in: query, description: That of the checkpoint; the default is the present one., schema: {type: integer, minimum: 1, maximum: 9007199254740991}}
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
        - {name: from, in: query, required: true, description: The earlier size., schema: {type: integer, minimum: 1, maximum: 9007199254740991}}
        - {name: to, in: query, description: The later size; the default is the present one., schema: {type: integer, minimum: 1, maximum: 9007199254740991}}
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
        - {name: else, in: query, description: What to do if the session is over or does not answer., schema: {enum: [new]}}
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
  /v1/cluster:
    get:
      operationId: cluster
      tags: [cluster]
      summary: Returns nodes and shards, enough for a client to find each room's owner by itself.
      parameters:
        - {name: node, in: query, description: The node that is to answer. The request is relayed to it., schema: {type: integer, minimum: 1, maximum: 4294967295}}
      responses:
        "200":
          description: The cluster, as this node knows it.
          content:
            application/json:
              schema:
                type: object
                required: [cluster, node, nodes, shards]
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
              schema: {type: object}
        "400":
          description: The provider refuses, and `error` is its text; or the request is not valid.
          content:
            application/json:
              schema:
                type: object
                required: [error]
                properties:
                  error: {type: [string, object]}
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
        - {name: waited_ms, in: query, description: "How long another request of this client has been waiting. The answer is `409` if it may be at a frozen node.", schema: {type: integer, minimum: 0}}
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
    tus: {name: Tus-Resumable, in: header, required: true, schema: {type: string, enum: ["1.0.0"]}}
    eventId: {name: id, in: query, description: Of the event. Sent again with the same one it has the same answer., schema: {$ref: "#/components/schemas/Uuid"}}
    timeoutMs: {name: timeout_ms, in: query, description: How long to wait for the answer., schema: {type: integer, minimum: 1, maximum: 60000}}
  headers:
    UploadOffset: {description: The bytes that are durable., required: true, schema: {type: integer, minimum: 0}}
    UploadLength: {required: true, schema: {type: integer, minimum: 0}}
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
          schema: {type: object, required: [type], properties: {type: {type: string}}}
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
              expires: {type: integer}
    Elsewhere:
      description: Another node owns the room.
      headers:
        Location: {required: true, schema: {type: string}}
      content:
        application/json:
          schema:
            type: object
            required: [owner, url, epoch]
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
              error:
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
              node: {type: integer}
              process: {type: string, description: Drawn when the process starts.}
  schemas:
    RoomName: {type: string, minLength: 1, maxLength: 128, pattern: "^(~[^:\\x00-\\x1f\\x7f-\\x9f]+:[A-Za-z0-9._~:-]|[A-Za-z0-9_:-]|\\.[A-Za-z0-9_~:-]|\\.\\.[A-Za-z0-9._~:-])[A-Za-z0-9._~:-]*$"}
    Consumer: {type: string, pattern: "^([A-Za-z0-9 _:-]|\\.[A-Za-z0-9 _:-]|\\.\\.[A-Za-z0-9 ._:-])[A-Za-z0-9 ._:-]{0,125}$"}
    User: {type: string, minLength: 1, maxLength: 128}
    Actions: {type: array, minItems: 1, items: {enum: [publish, subscribe, history, create, delete, presence, manage]}}
    Uuid: {type: string, format: uuid}
    Offset: {type: integer, minimum: 1, maximum: 9007199254740991}
    Time: {description: Milliseconds since the Unix epoch., type: integer, minimum: 0, maximum: 9007199254740991}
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
      properties:
        offset: {$ref: "#/components/schemas/Offset"}
        epoch: {type: integer, minimum: 1}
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
        stream: {description: "Its place in a stream. A part or end names the opening message in `ref`.", enum: [open, part, end]}
        mentions: {$ref: "#/components/schemas/Mentions"}
        files: {$ref: "#/components/schemas/Files"}
        thread: {description: "The reply stays in its thread, and is read there. Needs `ref`.", type: boolean}
        redacted: {description: The content of this message or edit was removed., type: boolean}
        content: {description: "An edit's new content: any JSON value."}
        content_b64: {type: string}
        user: {description: "The user of a grant, revocation or erasure.", type: string}
        actions: {$ref: "#/components/schemas/Actions"}
        edited: {description: "This and the following fields are only in pages.", $ref: "#/components/schemas/Time"}
        replies: {type: integer, minimum: 1}
        reactions: {type: integer, minimum: 1}
        latest_reactions: {description: Items., type: array, items: {type: object}}
        parts: {description: The data of a stream's parts., type: array, items: {}}
        progress: {enum: [streaming, ended, abandoned]}
        reaction_totals: {description: Most used first., type: array, maxItems: 50, items: {$ref: "#/components/schemas/ReactionTotal"}}
        unread_replies: {description: Only with `threads`., type: integer, minimum: 1, maximum: 100}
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
        retain_ms: {type: integer, minimum: 1, maximum: 9007199254740991}
        retain_messages: {description: "Counts items: edits, reactions and grants too.", type: integer, minimum: 1, maximum: 9007199254740991}
        retain_bytes: {type: integer, minimum: 1, maximum: 9007199254740991}
        presence: {type: boolean}
        max_members: {type: integer, minimum: 1, maximum: 4294967295}
        proofs: {type: boolean}
        access: {description: "With `granted`, users also need a grant. That is the default for a token with `manage` and no role.", enum: [token, granted]}
    Create:
      type: object
      properties:
        options: {$ref: "#/components/schemas/Options"}
        placement: {enum: [hash, least_loaded]}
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
        owner: {type: integer}
        epoch: {type: integer}
        life: {type: string}
        existed: {description: "With `if_missing`: the room existed, and nothing was changed.", type: boolean}
    Room:
      type: object
      required: [room, life, owner, epoch, first, next, messages, replicas]
      properties:
        room: {$ref: "#/components/schemas/RoomName"}
        life: {type: string}
        owner: {type: integer}
        epoch: {type: integer}
        first: {type: integer}
        next: {type: integer}
        messages: {type: integer}
        meta: {$ref: "#/components/schemas/Meta"}
        receipts: {type: boolean}
        replicas:
          type: array
          items:
            type: object
            required: [node]
    RoomSummary:
      type: object
      required: [room, life, messages, first, next]
      properties:
        room: {$ref: "#/components/schemas/RoomName"}
        life: {type: string}
        owner: {type: integer}
        messages: {type: integer}
        first: {type: integer}
        next: {type: integer}
        members: {type: integer}
        items: {type: array, items: {$ref: "#/components/schemas/Item"}}
        actions: {description: "The user's grant, if any.", $ref: "#/components/schemas/Actions"}
        unread: {description: Only with `consumer`., type: integer, minimum: 0}
        retain_ms: {description: The room's option., type: integer, minimum: 1}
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
            required: [id, data]
            properties:
              id: {$ref: "#/components/schemas/Uuid"}
              data: {$ref: "#/components/schemas/Data"}
              sent: {$ref: "#/components/schemas/Time"}
              ref: {description: The message that it replies or reacts to. Not checked., $ref: "#/components/schemas/Uuid"}
              unread: {description: Whether it counts as unread., type: boolean, default: true}
              stream: {description: "Its place in a stream. A part or end names the opening message in `ref`.", enum: [open, part, end]}
              part_index: {description: "In a part or end: how many parts precede it. It is refused if the stream has fewer.", type: integer, minimum: 0, maximum: 4294967295}
              mentions: {$ref: "#/components/schemas/Mentions"}
              files: {$ref: "#/components/schemas/Files"}
              thread: {description: "The reply stays in its thread, and is read there. Needs `ref`.", type: boolean}
        expect: {$ref: "#/components/schemas/Offset"}
        hold_ms: {type: integer, minimum: 1, maximum: 86400000}
        timeout_ms: {description: "The server accepts 1 or more, but a time below 500 mostly ends in `timeout`.", type: integer, minimum: 500, maximum: 60000}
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
        timeout_ms: {type: integer, minimum: 500, maximum: 60000}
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
        timeout_ms: {type: integer, minimum: 500, maximum: 60000}
    Published:
      type: object
      required: [epoch, offsets, duplicates]
      properties:
        epoch: {type: integer}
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
        since: {description: "`now` hides all before a new grant; `beginning` shows all that the granting user sees.", enum: [beginning, now]}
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
        offset: {description: "The offset of the change's item, or the room's last if nothing changed.", type: integer, minimum: 0}
    Describe:
      type: object
      additionalProperties: false
      anyOf: [{required: [meta]}, {required: [receipts]}]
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
      anyOf: [{required: [q]}, {required: [has]}]
      properties:
        q: {description: "The query, of which the first 256 bytes count: see search.md. It may be empty only with `has`.", type: string, maxLength: 65536}
        has: {description: Only messages with files., enum: [file]}
        prefix: {description: "As in a list of rooms. Ignored in a search of one room, as are `granted` and `partial`.", type: string, maxLength: 128}
        granted: {type: boolean}
        partial: {type: boolean}
        author: {$ref: "#/components/schemas/User"}
        ref: {description: Only the thread of this message., $ref: "#/components/schemas/Uuid"}
        from_time: {$ref: "#/components/schemas/Time"}
        to_time: {$ref: "#/components/schemas/Time"}
        fields: {description: 'JSON pointers to the texts within `data`. The default is "" and "/text".', type: array, maxItems: 8, items: {type: string, maxLength: 128, pattern: "^(/.*)?$"}}
        limit: {type: integer, minimum: 1, maximum: 100, default: 20}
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
