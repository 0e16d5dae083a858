openapi: 3.1.0
info:
  title: Strandline
  version: "1"
  summary: Append rows to streams, read and follow them.
  description: |
    Send any request to any writer, which forwards it to the shard's owner unless the request has the
    header `Strandline-Forward: false`. Readers serve only reads. Every error is a
    problem+json document with a stable code; docs/reference/http.md describes each route with an example.

    An append over its token's rate waits for up to 4 s. Beyond that, or over its number of reads, a token gets 429 `rate-limited` with `Retry-After`, in seconds.

    Under a minimum acknowledgement, automatic writers add the response header `Strandline-Failover: true`.
    It means that a failed writer's shards move within seconds, with all acknowledged rows.
servers:
  - url: http://127.0.0.1:8420
security:
  - {}
  - token: []
  - basic: []
paths:
  /v1/streams/{stream}/rows:
    parameters:
      - $ref: "#/components/parameters/stream"
    post:
      operationId: append
      x-scope: append
      x-kind: named
      summary: Append rows to a stream
      parameters:
        - name: ack
          in: query
          description: Acknowledge once the rows are on the owner's disk (local), also in the catalog (mirrored), or in the bucket (shared). Without a mirror, mirrored waits for the bucket.
          schema: {type: string, enum: [local, mirrored, shared]}
        - $ref: "#/components/parameters/confirm"
        - name: producer
          in: query
          description: Producer name for an idempotent append.
          schema: {type: string, minLength: 1, maxLength: 200}
        - name: if_last
          in: query
          description: Append only if the stream's last row is at this position, or the stream is empty (none). Otherwise 412, with the position in current. Send an Idempotency-Key or a producer from the first attempt; without one, retrying a successful append also returns 412.
          schema: {type: string, minLength: 1}
        - name: If-None-Match
          in: header
          description: The same as if_last=none.
          schema: {type: string, enum: ["*"]}
        - name: If-Match
          in: header
          description: An alternative to if_last. The position may be quoted.
          schema: {type: string, minLength: 1}
        - name: sequence
          in: query
          description: Sequence number of this append. The producer increases it by one for each append to a shard.
          schema: {type: string, pattern: "^[0-9]+$"}
        - name: format
          in: query
          description: Overrides Content-Type. lines stores each line, json each value or element of an array, envelope each line's payload, ts and txn, and raw the whole body as one row.
          schema: {type: string, enum: [lines, json, envelope, raw]}
        - name: time_field
          in: query
          description: Field of each JSON event that holds its time, such as meta.time. Accepts RFC 3339, its common variants and Unix seconds to nanoseconds.
          schema: {type: string}
        - name: txn
          in: query
          description: Transaction ID for rows that have none.
          schema: {type: string}
        - name: Idempotency-Key
          in: header
          description: Unique key that makes this append safe to retry. Cannot be combined with producer.
          schema: {type: string, minLength: 1, maxLength: 200}
        - name: Content-Encoding
          in: header
          schema: {type: string}
      requestBody:
        required: true
        description: Without format, JSON is one row per value or array element, NDJSON is either envelopes or events without a payload field, and text is one row per line. A leading byte order mark is dropped and marked UTF-16 becomes UTF-8, except with format=raw or a bare application/octet-stream. Lines need a charset if they are UTF-16, or to drop the mark with format=lines. An ambiguous body returns 400, and any other type 415.
        content:
          application/json: {schema: {}}
          application/x-ndjson: {schema: {type: string}}
          application/octet-stream: {schema: {type: string}}
          application/x-www-form-urlencoded: {schema: {type: string}}
          "text/*": {schema: {type: string}}
      responses:
        "200":
          description: The positions of the appended rows.
          headers:
            X-Request-Id: {$ref: "#/components/headers/requestId"}
            Strandline-Assumed-Zone: {$ref: "#/components/headers/assumedZone"}
          content:
            application/json: {schema: {$ref: "#/components/schemas/Appended"}}
        "412": {$ref: "#/components/responses/problem"}
        default: {$ref: "#/components/responses/problem"}
    get:
      operationId: readStream
      x-scope: view
      x-kind: named
      summary: Read a stream, or follow it
      parameters:
        - $ref: "#/components/parameters/from"
        - $ref: "#/components/parameters/after"
        - $ref: "#/components/parameters/to"
        - $ref: "#/components/parameters/since"
        - $ref: "#/components/parameters/until"
        - $ref: "#/components/parameters/tail"
        - name: offset
          in: query
          description: In a Kafka partition, start at the first live record with at least this offset. Excludes from, after, to, tail and follow.
          schema: {type: integer, minimum: 0}
        - name: from_offset
          in: query
          description: Like offset, but fails if the offset was deleted or is beyond the partition's next offset. Works with to and follow. Excludes from, after, tail and offset.
          schema: {type: integer, minimum: 0}
        - name: paged
          in: query
          description: 'End a filtered read after about 2 s, with {"end":true,"searched":{rows, more, last, after, offset, undecoded, reason}}. While more is true, continue with after. tail then counts all rows, and contains also searches decoded text. Needs a filter, and excludes follow and other formats.'
          schema: {type: boolean, default: false}
        - name: Strandline-Decode
          in: header
          description: Adds key_schema and payload_schema to Kafka records in Confluent's framing, and log to OTLP log records.
          schema: {type: boolean}
        - $ref: "#/components/parameters/contains"
        - $ref: "#/components/parameters/severity"
        - $ref: "#/components/parameters/where"
        - $ref: "#/components/parameters/all"
        - $ref: "#/components/parameters/any"
        - $ref: "#/components/parameters/readFormat"
        - $ref: "#/components/parameters/rowLimit"
        - $ref: "#/components/parameters/follow"
        - $ref: "#/components/parameters/published"
        - $ref: "#/components/parameters/lastEventId"
        - $ref: "#/components/parameters/endMarker"
      responses:
        "200": {$ref: "#/components/responses/rows"}
        default: {$ref: "#/components/responses/problem"}
  /v1/rows:
    get:
      operationId: readPrefix
      x-scope: view
      x-kind: filtered
      summary: Read or follow all streams with a name prefix, each in order
      description: If the owner of a shard with local rows cannot be asked, the response has all other rows and ends with the error unpublished-rows.
      parameters:
        - name: prefix
          in: query
          required: true
          allowEmptyValue: true
          description: Literal text, not a pattern. Empty selects all streams.
          schema: {type: string}
        - $ref: "#/components/parameters/since"
        - $ref: "#/components/parameters/until"
        - $ref: "#/components/parameters/contains"
        - $ref: "#/components/parameters/severity"
        - $ref: "#/components/parameters/where"
        - $ref: "#/components/parameters/all"
        - $ref: "#/components/parameters/any"
        - $ref: "#/components/parameters/readFormat"
        - $ref: "#/components/parameters/rowLimit"
        - $ref: "#/components/parameters/published"
        - name: shard
          in: query
          description: With from, read only this shard, which the server must own. Writers use it to call each other.
          schema: {type: integer, minimum: 0}
        - name: from
          in: query
          description: The first position in shard, as EPOCH.SEQ. Without shard, only now is allowed.
          schema: {type: string}
        - {name: wait, in: query, description: With shard and from. Writers use it to follow a prefix at each other., schema: {type: string}}
        - {name: follow, in: query, description: 'Keep waiting for new rows. Each batch of rows is followed by a line `{position}`.', schema: {type: boolean}}
        - {name: after, in: query, description: Resume after such a position., schema: {type: string}}
        - $ref: "#/components/parameters/tail"
        - $ref: "#/components/parameters/endMarker"
      responses:
        "200": {$ref: "#/components/responses/rows"}
        default: {$ref: "#/components/responses/problem"}
    post:
      operationId: appendMany
      x-scope: append
      x-kind: named
      summary: Append to several streams
      description: Each stream's append succeeds or fails on its own. Without key_field, a request has at most 1,000 streams. A malformed body appends nothing. A reader refuses the whole request with 421 or 501.
      parameters:
        - name: ack
          in: query
          schema: {type: string, enum: [local, mirrored, shared]}
        - $ref: "#/components/parameters/confirm"
        - name: key_field
          in: query
          description: Field of each JSON event that names its stream, such as meta.tenant. The body then has only events, which are stored whole.
          schema: {type: string, minLength: 1}
        - name: default_stream
          in: query
          description: With key_field, the stream for events whose field names no valid stream. The default is unrouted, after a limited token's first prefix if it may not use that name.
          schema: {type: string, minLength: 1}
        - name: strict
          in: query
          description: With key_field, refuse the request if an event has no usable stream name or time.
          schema: {type: boolean}
        - name: format
          in: query
          description: With key_field, as in a single-stream append.
          schema: {type: string, enum: [lines, json, envelope]}
        - name: time_field
          in: query
          description: With key_field, as in a single-stream append, except that an event without a usable time gets the time of arrival.
          schema: {type: string}
        - name: txn
          in: query
          description: With key_field, as in a single-stream append.
          schema: {type: string}
        - name: Idempotency-Key
          in: header
          description: Applies to each stream's append, so that the request can be retried. Cannot be combined with producers.
          schema: {type: string, minLength: 1, maxLength: 200}
        - name: Strandline-Unique-Sequences
          in: header
          description: Promises that no producer's sequence in this request is ever used for other rows. The writer then stores no digests, and takes any append with the same sequence and number of rows for a retry.
          schema: {type: string, enum: ["true"]}
        - name: Content-Encoding
          in: header
          schema: {type: string}
      requestBody:
        required: true
        description: For each stream, a header line (schema AppendHeader) and then its rows, written as in a single-stream append of this content type. With key_field, JSON objects or an array of them.
        content:
          application/json: {schema: {}}
          application/x-ndjson: {schema: {type: string}}
          application/octet-stream: {schema: {type: string}}
          application/x-www-form-urlencoded: {schema: {type: string}}
          "text/*": {schema: {type: string}}
      responses:
        "200": {$ref: "#/components/responses/appendResults"}
        "207": {$ref: "#/components/responses/appendResults"}
        default: {$ref: "#/components/responses/problem"}
  /v1/streams/{stream}/confirm:
    parameters:
      - $ref: "#/components/parameters/stream"
    post:
      operationId: confirm
      x-scope: append
      x-kind: named
      summary: Wait for the acknowledgement of pending appends
      description: One request covers all appends to the stream's shard, up to the token and in its term.
      parameters:
        - name: token
          in: query
          required: true
          description: The last_token of a pending append to this stream.
          schema: {$ref: "#/components/schemas/Token"}
        - name: ack
          in: query
          description: As in the appends.
          schema: {type: string, enum: [local, mirrored, shared]}
      responses:
        "200":
          description: Success.
          headers: {X-Request-Id: {$ref: "#/components/headers/requestId"}}
          content:
            application/json:
              schema:
                type: object
                required: [through]
                additionalProperties: false
                properties:
                  through:
                    description: The appends up to this seq are acknowledged. A takeover has dropped any later ones; send them again in order.
                    type: integer
                    minimum: 0
        default: {$ref: "#/components/responses/problem"}
  /v1/streams/{stream}/trim:
    parameters:
      - $ref: "#/components/parameters/stream"
    post:
      operationId: trimStream
      x-scope: admin
      x-kind: named
      summary: Permanently delete a stream's rows before a position or a time
      description: A bare seq is in the current epoch. It gets 400 while the stream has live rows in an earlier epoch; use EPOCH.SEQ.
      parameters:
        - $ref: "#/components/parameters/deleteIfLast"
        - $ref: "#/components/parameters/deleteIfMatch"
        - $ref: "#/components/parameters/force"
        - name: purge
          in: query
          description: Remove the stream's trimmed rows from storage in about three read graces, with a receipt. Its cursors stay.
          schema: {type: boolean, default: false}
        - $ref: "#/components/parameters/reference"
      requestBody:
        required: true
        content:
          application/json: {schema: {$ref: "#/components/schemas/Trim"}}
      responses:
        "200":
          description: The stream's first retained position.
          headers: {X-Request-Id: {$ref: "#/components/headers/requestId"}}
          content:
            application/json: {schema: {$ref: "#/components/schemas/Trimmed"}}
        default: {$ref: "#/components/responses/problem"}
  /v1/streams/{stream}:
    parameters:
      - $ref: "#/components/parameters/stream"
    delete:
      operationId: deleteStream
      x-scope: admin
      x-kind: named
      parameters:
        - $ref: "#/components/parameters/deleteIfLast"
        - $ref: "#/components/parameters/deleteIfMatch"
        - $ref: "#/components/parameters/force"
        - name: purge
          in: query
          description: Remove the rows from storage in about three read graces (30 minutes by default) instead of after --gc-max-age. Also works on a stream that is already deleted.
          schema: {type: boolean, default: false}
        - $ref: "#/components/parameters/reference"
      summary: Permanently delete all of a stream's rows; positions are not reused
      responses:
        "200":
          description: The lowest position that later appends can have.
          headers: {X-Request-Id: {$ref: "#/components/headers/requestId"}}
          content:
            application/json: {schema: {$ref: "#/components/schemas/Trimmed"}}
        default: {$ref: "#/components/responses/problem"}
  /v1/streams:
    get:
      operationId: listStreams
      x-scope: view
      x-kind: filtered
      summary: List streams by name, NDJSON
      parameters:
        - name: prefix
          in: query
          schema: {type: string}
        - name: after
          in: query
          description: The last name on the previous page.
          schema: {type: string}
        - $ref: "#/components/parameters/published"
        - name: live
          in: query
          description: Omit deleted and emptied streams. The limit counts only the others. A stream with unpublished rows is live.
          schema: {type: boolean, default: false}
        - name: cursors
          in: query
          description: Like details, and also add up to 100 cursors per stream with their estimated lag.
          schema: {type: boolean, default: false}
        - name: details
          in: query
          description: Add each stream's shard, size, last write and retention rule, at one catalog query per stream.
          schema: {type: boolean, default: false}
        - name: limit
          in: query
          schema: {type: integer, minimum: 1, maximum: 10000, default: 1000}
        - $ref: "#/components/parameters/endMarker"
      responses:
        "200":
          description: One stream per line (schema StreamOut). It includes streams that have only unpublished rows.
          headers:
            Strandline-End-Marker: {$ref: "#/components/headers/endMarker"}
            X-Request-Id: {$ref: "#/components/headers/requestId"}
            Strandline-Served-By:
              description: owner_resident if the server is a writer.
              schema: {type: string}
            Strandline-Skipped-Shards:
              description: Only between servers. The shards that this writer should list but cannot, such as 0,3.
              schema: {type: string}
          content:
            application/x-ndjson: {schema: {type: string}}
        default: {$ref: "#/components/responses/problem"}
    delete:
      operationId: deleteStreams
      x-scope: admin
      x-kind: filtered
      summary: Permanently delete all streams with a name prefix
      description: Each writer deletes the streams of its own shards. It is not atomic; after an error, repeat the request.
      parameters:
        - name: prefix
          in: query
          required: true
          description: Literal text, not a pattern.
          schema: {type: string, minLength: 1}
        - $ref: "#/components/parameters/dryRun"
        - $ref: "#/components/parameters/force"
        - name: owned
          in: query
          description: Delete only in this writer's shards. Writers use it to call each other.
          schema: {type: boolean, default: false}
        - name: purge
          in: query
          description: Also purge each stream, including those that are already deleted.
          schema: {type: boolean, default: false}
        - $ref: "#/components/parameters/reference"
      responses:
        "200":
          description: The number of streams.
          headers: {X-Request-Id: {$ref: "#/components/headers/requestId"}}
          content:
            application/json: {schema: {$ref: "#/components/schemas/PrefixDeleted"}}
        default: {$ref: "#/components/responses/problem"}
  /v1/topics:
    get:
      operationId: listTopics
      x-scope: view
      x-kind: filtered
      summary: List the Kafka topics
      responses:
        "200":
          description: The topics, by name.
          headers: {X-Request-Id: {$ref: "#/components/headers/requestId"}}
          content:
            application/json: {schema: {type: array, items: {$ref: "#/components/schemas/Topic"}}}
        default: {$ref: "#/components/responses/problem"}
  /v1/topics/{topic}:
    parameters:
      - name: topic
        in: path
        required: true
        description: 1 to 180 letters, digits, dots, underscores and hyphens.
        schema: {type: string, minLength: 1}
    get:
      operationId: describeTopic
      x-scope: view
      x-kind: named
      summary: Describe a topic and its partitions
      parameters:
        - name: first
          in: query
          description: The first partition to describe.
          schema: {type: integer, minimum: 0, default: 0}
        - name: limit
          in: query
          description: Maximum number of partitions.
          schema: {type: integer, minimum: 1, maximum: 10000, default: 10000}
      responses:
        "200":
          description: The topic, with details.
          headers: {X-Request-Id: {$ref: "#/components/headers/requestId"}}
          content:
            application/json: {schema: {$ref: "#/components/schemas/Topic"}}
        default: {$ref: "#/components/responses/problem"}
    put:
      operationId: createTopic
      x-scope: append
      x-kind: named
      summary: Create a topic
      parameters:
        - name: partitions
          in: query
          description: The default is the server's --kafka-partitions.
          schema: {type: integer, minimum: 1, maximum: 10000}
        - name: retention
          in: query
          description: How long to keep records after they arrive, such as 7d, or forever. It also needs the admin scope.
          schema: {type: string}
        - name: max_message_bytes
          in: query
          description: The largest record batch that Kafka producers may send.
          schema: {type: integer, minimum: 0, maximum: 2147483647, default: 1048588}
        - name: configs
          in: query
          description: Further Kafka topic configs, as NAME=VALUE pairs separated by commas. Those of retention and compaction also need the admin scope.
          schema: {type: string}
      responses:
        "200":
          description: The new topic.
          headers: {X-Request-Id: {$ref: "#/components/headers/requestId"}}
          content:
            application/json: {schema: {$ref: "#/components/schemas/Topic"}}
        default: {$ref: "#/components/responses/problem"}
    post:
      operationId: alterTopic
      x-scope: admin
      x-kind: named
      summary: Change a topic's configs or add partitions
      description: An invalid request changes nothing. After any other error, repeat the request.
      parameters:
        - name: partitions
          in: query
          description: The new total, which cannot be lower than the current one.
          schema: {type: integer, minimum: 1, maximum: 10000}
        - name: configs
          in: query
          description: The configs to set, as NAME=VALUE pairs separated by commas.
          schema: {type: string}
        - name: reset
          in: query
          description: The names of the configs that return to their defaults, separated by commas.
          schema: {type: string}
      responses:
        "200":
          description: The changed topic.
          headers: {X-Request-Id: {$ref: "#/components/headers/requestId"}}
          content:
            application/json: {schema: {$ref: "#/components/schemas/Topic"}}
        default: {$ref: "#/components/responses/problem"}
    delete:
      operationId: deleteTopic
      x-scope: admin
      x-kind: named
      summary: Permanently delete a topic, its records and its committed offsets
      description: If an owner does not confirm within 8 s, the code is topic-deleting, and the writers finish the deletion later.
      parameters:
        - name: purge
          in: query
          description: Remove the records from storage in about three read graces, with a receipt. Also works on a topic that is already deleted.
          schema: {type: boolean, default: false}
        - $ref: "#/components/parameters/reference"
      responses:
        "200":
          description: The topic's name.
          headers: {X-Request-Id: {$ref: "#/components/headers/requestId"}}
          content:
            application/json: {schema: {$ref: "#/components/schemas/Topic"}}
        default: {$ref: "#/components/responses/problem"}
  /v1/erasures:
    post:
      operationId: erase
      x-scope: admin
      x-kind: filtered
      summary: Permanently delete the rows that match
      description: >-
        Covers every row that was acknowledged before the request. Once it has succeeded, no new read returns those rows.
        The values are never stored or logged. It has no time limit and can be repeated.
        Only certain matches are deleted. If rows that may match remain, or the token covers only a part of the prefix, it fails with unchecked-rows, and the problem has the result.
        After 10 seconds, or with the first shown row, it sends status 200, and then a space every 10 seconds.
        A later failure arrives as error, and breaks the response off.
      requestBody:
        required: true
        content:
          application/json: {schema: {$ref: "#/components/schemas/EraseRequest"}}
      responses:
        "200":
          description: 'The result, or the error of a long request. With show_rows, a line {"row": FoundRow} for each row precedes it.'
          headers: {X-Request-Id: {$ref: "#/components/headers/requestId"}}
          content:
            application/json: {schema: {$ref: "#/components/schemas/Erased"}}
            application/x-ndjson: {schema: {type: string}}
        default: {$ref: "#/components/responses/problem"}
  /v1/exports:
    post:
      operationId: export
      x-scope: read
      x-kind: filtered
      summary: Run one step of strandline export --server
      description: >-
        Reads the uploaded rows that an export's cursor lacks, with the checks of a direct export. It stores nothing.
        The request and the messages belong to that command and can change with any release, so other programs should use GET /v1/rows.
      requestBody:
        required: true
        content:
          application/json: {schema: {type: object}}
      responses:
        "200":
          description: >-
            Frames of one byte for the kind, a big-endian length in four bytes, and the content. The kinds are m (a message),
            k (a keep-alive, every 10 seconds), p (a problem, which ends the response) and z (the end of a complete response).
          headers: {X-Request-Id: {$ref: "#/components/headers/requestId"}}
          content:
            application/octet-stream: {schema: {type: string, format: binary}}
        default: {$ref: "#/components/responses/problem"}
  /v1/purges:
    post:
      operationId: findPurges
      x-scope: read
      x-kind: named
      summary: Look up whether streams were purged, and which of their rows were erased
      description: Changes nothing. Purges that finished under release 0.6.0 or older are not recorded.
      requestBody:
        required: true
        content:
          application/json: {schema: {$ref: "#/components/schemas/PurgeQuery"}}
      responses:
        "200":
          description: One record for each name, in order.
          headers: {X-Request-Id: {$ref: "#/components/headers/requestId"}}
          content:
            application/json: {schema: {type: array, items: {$ref: "#/components/schemas/PurgeRecord"}}}
        default: {$ref: "#/components/responses/problem"}
  /v1/receipts:
    get:
      operationId: listReceipts
      x-scope: "*"
      x-kind: filtered
      summary: List the receipts of erasures and purges, newest first
      description: Needs the scope view, read or admin. A limited token sees only the receipts of its own requests.
      parameters:
        - {name: state, in: query, description: "One of pending, partial and complete.", schema: {type: string}}
        - {name: reference, in: query, schema: {type: string}}
        - {name: after, in: query, description: The previous page's next., schema: {type: string}}
        - {name: limit, in: query, schema: {type: integer, minimum: 1, maximum: 1000, default: 100}}
      responses:
        "200":
          description: A page of receipts.
          headers: {X-Request-Id: {$ref: "#/components/headers/requestId"}}
          content:
            application/json: {schema: {$ref: "#/components/schemas/ReceiptPage"}}
        default: {$ref: "#/components/responses/problem"}
  /v1/receipts/{id}:
    parameters:
      - {name: id, in: path, required: true, schema: {type: string, minLength: 1}}
    get:
      operationId: getReceipt
      x-scope: "*"
      x-kind: named
      summary: Get a receipt by its ID
      description: Needs the same rights as the listing.
      responses:
        "200":
          description: The receipt.
          headers: {X-Request-Id: {$ref: "#/components/headers/requestId"}}
          content:
            application/json: {schema: {$ref: "#/components/schemas/Receipt"}}
        default: {$ref: "#/components/responses/problem"}
  /v1/retention:
    get:
      operationId: listRetentionRules
      x-scope: view
      x-kind: filtered
      summary: List the retention rules
      responses:
        "200":
          description: The rules, by prefix.
          headers: {X-Request-Id: {$ref: "#/components/headers/requestId"}}
          content:
            application/json: {schema: {type: array, items: {$ref: "#/components/schemas/RetentionRule"}}}
        default: {$ref: "#/components/responses/problem"}
    put:
      operationId: setRetentionRule
      x-scope: admin
      x-kind: filtered
      summary: Create or replace a retention rule
      description: The longest matching prefix applies. Give either age or idle. Data is deleted permanently, without waiting for consumers.
      parameters:
        - $ref: "#/components/parameters/rulePrefix"
        - name: age
          in: query
          description: How long to keep rows after they arrive, such as 12h, 7d or 1y, or forever.
          schema: {type: string}
        - name: idle
          in: query
          description: Delete each whole stream once nothing has been appended to it for this long, such as 7d. Kafka partitions are kept, so the rule is refused if it would replace the age that they inherit.
          schema: {type: string}
        - $ref: "#/components/parameters/dryRun"
      responses:
        "200":
          description: The rule.
          headers: {X-Request-Id: {$ref: "#/components/headers/requestId"}}
          content:
            application/json: {schema: {$ref: "#/components/schemas/RetentionRule"}}
        default: {$ref: "#/components/responses/problem"}
    delete:
      operationId: deleteRetentionRule
      x-scope: admin
      x-kind: filtered
      summary: Delete a retention rule
      description: Its streams fall back to the next shorter prefix, or to their shard's retention.
      parameters:
        - $ref: "#/components/parameters/rulePrefix"
        - $ref: "#/components/parameters/dryRun"
      responses:
        "200":
          description: The rule's prefix.
          headers: {X-Request-Id: {$ref: "#/components/headers/requestId"}}
          content:
            application/json: {schema: {$ref: "#/components/schemas/RetentionRule"}}
        default: {$ref: "#/components/responses/problem"}
  /v1/retention/protected:
    get:
      operationId: listProtectedPrefixes
      x-scope: view
      x-kind: filtered
      summary: List the prefixes with deletion protection
      responses:
        "200":
          description: The prefixes, in order.
          headers: {X-Request-Id: {$ref: "#/components/headers/requestId"}}
          content:
            application/json: {schema: {type: array, items: {type: string}}}
        default: {$ref: "#/components/responses/problem"}
    put:
      operationId: protectPrefix
      x-scope: admin
      x-kind: filtered
      summary: Protect the streams with a prefix from deletion
      description: Trims and deletes then fail with deletion-protected. Retention still applies.
      parameters:
        - $ref: "#/components/parameters/rulePrefix"
      responses:
        "200":
          description: The prefix is protected.
          headers: {X-Request-Id: {$ref: "#/components/headers/requestId"}}
          content:
            application/json: {schema: {$ref: "#/components/schemas/PrefixProtection"}}
        default: {$ref: "#/components/responses/problem"}
    delete:
      operationId: unprotectPrefix
      x-scope: admin
      x-kind: filtered
      summary: Turn off the deletion protection of a prefix
      parameters:
        - $ref: "#/components/parameters/rulePrefix"
      responses:
        "200":
          description: The prefix is no longer protected.
          headers: {X-Request-Id: {$ref: "#/components/headers/requestId"}}
          content:
            application/json: {schema: {$ref: "#/components/schemas/PrefixProtection"}}
        default: {$ref: "#/components/responses/problem"}
  /v1/cursors:
    get:
      operationId: listCursors
      x-scope: view
      x-kind: filtered
      summary: List stream cursors with their lag
      parameters:
        - name: stream
          in: query
          description: Defaults to all streams.
          schema: {type: string}
        - name: after
          in: query
          description: The next field of the previous page.
          schema: {type: string}
        - name: limit
          in: query
          description: Maximum number of cursors.
          schema: {type: integer, minimum: 1, maximum: 1000, default: 100}
        - name: estimate
          in: query
          description: Take the lag from the catalog alone. It then covers only uploaded rows, needs no bucket request, and is the same on every server.
          schema: {type: boolean, default: false}
      responses:
        "200":
          description: Cursors by stream and name.
          headers: {X-Request-Id: {$ref: "#/components/headers/requestId"}}
          content:
            application/json: {schema: {$ref: "#/components/schemas/CursorPage"}}
        default: {$ref: "#/components/responses/problem"}
  /v1/groups/list:
    get:
      operationId: listAllGroups
      x-scope: view
      x-kind: filtered
      summary: List the Kafka consumer groups with their state
      parameters:
        - name: after
          in: query
          description: The next field of the previous page.
          schema: {type: string}
        - name: limit
          in: query
          description: Maximum number of groups.
          schema: {type: integer, minimum: 1, maximum: 1000, default: 100}
      responses:
        "200":
          description: The groups, by name.
          headers: {X-Request-Id: {$ref: "#/components/headers/requestId"}}
          content:
            application/json: {schema: {$ref: "#/components/schemas/GroupList"}}
        default: {$ref: "#/components/responses/problem"}
  /v1/group:
    get:
      operationId: describeGroup
      x-scope: view
      x-kind: named
      summary: Describe a Kafka consumer group and its members
      parameters:
        - name: name
          in: query
          required: true
          description: The group's name.
          schema: {type: string}
      responses:
        "200":
          description: The group.
          headers: {X-Request-Id: {$ref: "#/components/headers/requestId"}}
          content:
            application/json: {schema: {$ref: "#/components/schemas/Group"}}
        default: {$ref: "#/components/responses/problem"}
    post:
      operationId: resetGroup
      x-scope: admin
      x-kind: named
      summary: Move the offsets of a group that has no members
      description: Changes all selected offsets or none. The error group-active means that the group has members.
      parameters:
        - name: name
          in: query
          required: true
          description: The group's name.
          schema: {type: string}
        - name: to
          in: query
          required: true
          description: One of earliest, latest, an offset or an RFC 3339 time. A place outside a partition selects its start or end.
          schema: {type: string}
        - name: topics
          in: query
          description: Items like orders or orders:0,1, separated by spaces. Defaults to all of the group's topics.
          schema: {type: string}
        - name: create
          in: query
          description: Create the group if it does not exist.
          schema: {type: boolean}
        - name: dry_run
          in: query
          description: Change no offset.
          schema: {type: boolean}
      responses:
        "200":
          description: The old and new offsets.
          headers: {X-Request-Id: {$ref: "#/components/headers/requestId"}}
          content:
            application/json: {schema: {type: array, items: {$ref: "#/components/schemas/OffsetChange"}}}
        default: {$ref: "#/components/responses/problem"}
    delete:
      operationId: deleteGroup
      x-scope: admin
      x-kind: named
      summary: Permanently delete a group that has no members, and its offsets
      parameters:
        - name: name
          in: query
          required: true
          description: The group's name.
          schema: {type: string}
      responses:
        "200": {$ref: "#/components/responses/done"}
        default: {$ref: "#/components/responses/problem"}
  /v1/transactions:
    get:
      operationId: listTransactions
      x-scope: view
      x-kind: global
      summary: List all open Kafka transactions, without paging
      parameters:
        - name: id
          in: query
          description: Only this transactional ID. If it has no open transaction, the error is no-such-transaction.
          schema: {type: string}
      responses:
        "200":
          description: The transactions, oldest first.
          headers: {X-Request-Id: {$ref: "#/components/headers/requestId"}}
          content:
            application/json: {schema: {type: array, items: {$ref: "#/components/schemas/Transaction"}}}
        default: {$ref: "#/components/responses/problem"}
    delete:
      operationId: abortTransaction
      x-scope: admin
      x-kind: global
      summary: Abort an open Kafka transaction
      description: Permanently discards its records and offsets. The error no-such-transaction means that it has already ended.
      parameters:
        - name: id
          in: query
          required: true
          description: The transactional ID.
          schema: {type: string}
        - name: number
          in: query
          required: true
          description: The number from the listing, or "current" for whichever is open, which is not safe to repeat.
          schema: {type: string}
      responses:
        "200": {$ref: "#/components/responses/done"}
        default: {$ref: "#/components/responses/problem"}
  /v1/lag:
    get:
      operationId: showLag
      x-scope: view
      x-kind: filtered
      summary: Show the total lag of groups and cursors, and its history
      parameters:
        - {name: group, in: query, description: Only this group., schema: {type: string}}
        - {name: topic, in: query, description: Only groups in this topic., schema: {type: string}}
      responses:
        "200":
          description: The totals of what the token may view.
          headers: {X-Request-Id: {$ref: "#/components/headers/requestId"}}
          content:
            application/json: {schema: {$ref: "#/components/schemas/LagSummary"}}
        default: {$ref: "#/components/responses/problem"}
  /v1/groups:
    get:
      operationId: listGroups
      x-scope: view
      x-kind: filtered
      summary: List the offsets of Kafka consumer groups with their lag
      parameters:
        - {name: group, in: query, description: Only this group., schema: {type: string}}
        - {name: topic, in: query, description: Only groups in this topic., schema: {type: string}}
        - {name: estimate, in: query, description: Download objects to count records only for groups that have stalled. Use it for polling., schema: {type: boolean}}
        - name: stream
          in: query
          description: The stream of one partition. Defaults to all.
          schema: {type: string}
        - name: after
          in: query
          description: The next field of the previous page.
          schema: {type: string}
        - name: limit
          in: query
          description: Maximum number of entries.
          schema: {type: integer, minimum: 1, maximum: 1000, default: 100}
      responses:
        "200":
          description: One entry for each group and topic.
          headers: {X-Request-Id: {$ref: "#/components/headers/requestId"}}
          content:
            application/json: {schema: {$ref: "#/components/schemas/GroupPage"}}
        default: {$ref: "#/components/responses/problem"}
  /v1/streams/{stream}/cursors/{name}:
    parameters:
      - $ref: "#/components/parameters/stream"
      - $ref: "#/components/parameters/name"
    put:
      operationId: resetCursor
      x-scope: admin
      x-kind: named
      summary: Create or move a cursor
      parameters:
        - name: to
          in: query
          description: The next row to consume. One of start, end or a position.
          schema: {type: string, default: start}
      responses:
        "200":
          description: The cursor's next position.
          headers:
            X-Request-Id: {$ref: "#/components/headers/requestId"}
            Strandline-Assumed-Epoch: {$ref: "#/components/headers/assumedEpoch"}
          content:
            application/json: {schema: {$ref: "#/components/schemas/Cursor"}}
        default: {$ref: "#/components/responses/problem"}
    delete:
      operationId: deleteCursor
      x-scope: admin
      x-kind: named
      summary: Delete a cursor
      responses:
        "200": {$ref: "#/components/responses/done"}
        default: {$ref: "#/components/responses/problem"}
  /v1/streams/{stream}/cursors/{name}/pull:
    parameters:
      - $ref: "#/components/parameters/stream"
      - $ref: "#/components/parameters/name"
    post:
      operationId: pullCursor
      x-scope: read
      x-kind: named
      summary: Read the rows after a cursor without moving it
      description: Creates the cursor at the first live row if necessary. Fails with trimmed or deleted if unacknowledged rows were deleted, until the cursor is reset. A cursor without such rows survives the deletion of its stream, and gets the rows of a new stream of that name.
      parameters:
        - name: limit
          in: query
          description: Maximum number of rows.
          schema: {type: integer, minimum: 1, maximum: 100000, default: 1000}
        - name: after
          in: query
          description: Continue an interrupted pull after this token, instead of at the cursor.
          schema: {type: string}
        - $ref: "#/components/parameters/wait"
        - $ref: "#/components/parameters/endMarker"
      responses:
        "200": {$ref: "#/components/responses/rows"}
        default: {$ref: "#/components/responses/problem"}
  /v1/streams/{stream}/cursors/{name}/ack:
    parameters:
      - $ref: "#/components/parameters/stream"
      - $ref: "#/components/parameters/name"
    post:
      operationId: ackCursor
      x-scope: read
      x-kind: named
      summary: Advance a cursor past a row
      requestBody:
        required: true
        content:
          application/json: {schema: {$ref: "#/components/schemas/CursorAck"}}
      responses:
        "200":
          description: The cursor's next position.
          headers: {X-Request-Id: {$ref: "#/components/headers/requestId"}}
          content:
            application/json: {schema: {$ref: "#/components/schemas/Cursor"}}
        default: {$ref: "#/components/responses/problem"}
  /v1/prefix-cursors/{name}:
    parameters:
      - $ref: "#/components/parameters/name"
      - $ref: "#/components/parameters/cursorPrefix"
    put:
      operationId: resetPrefixCursor
      x-scope: admin
      x-kind: named
      summary: Create or move a prefix cursor
      parameters:
        - {name: to, in: query, schema: {type: string, enum: [start, end, now], default: start}}
      responses:
        "200": {$ref: "#/components/responses/done"}
        default: {$ref: "#/components/responses/problem"}
    delete:
      operationId: deletePrefixCursor
      x-scope: admin
      x-kind: named
      summary: Delete a prefix cursor
      responses:
        "200": {$ref: "#/components/responses/done"}
        default: {$ref: "#/components/responses/problem"}
  /v1/prefix-cursors/{name}/pull:
    parameters:
      - $ref: "#/components/parameters/name"
      - $ref: "#/components/parameters/cursorPrefix"
      - $ref: "#/components/parameters/member"
    post:
      operationId: pullPrefixCursor
      x-scope: read
      x-kind: named
      summary: Read the next batch of the shards that a member holds
      description: >-
        Creates the cursor if necessary, and renews the member's lease of 10 s. The last line is `{ack?, more, skipped?}`.
        Without wait, more becomes false once the member has caught up. Fails with trimmed if unacknowledged rows were deleted.
      parameters:
        - {name: limit, in: query, schema: {type: integer, minimum: 1, maximum: 100000, default: 1000}}
        - {name: wait, in: query, description: Wait this long for new rows. The response comes after 3 s at the latest., schema: {type: string}}
        - {name: skip_expired, in: query, description: Continue after rows that were deleted or expired., schema: {type: boolean}}
        - $ref: "#/components/parameters/endMarker"
      responses:
        "200": {$ref: "#/components/responses/rows"}
        default: {$ref: "#/components/responses/problem"}
  /v1/prefix-cursors/{name}/ack:
    parameters:
      - $ref: "#/components/parameters/name"
      - $ref: "#/components/parameters/cursorPrefix"
      - $ref: "#/components/parameters/member"
    post:
      operationId: ackPrefixCursor
      x-scope: read
      x-kind: named
      summary: Advance a prefix cursor past a batch
      description: Fails with reassigned if the member has lost shards of the batch.
      requestBody:
        required: true
        content:
          application/json: {schema: {type: object, required: [ack], additionalProperties: false, properties: {ack: {type: string, description: From the last line of the pull.}}}}
      responses:
        "200": {$ref: "#/components/responses/done"}
        default: {$ref: "#/components/responses/problem"}
  /v1/prefix-cursors/{name}/heartbeat:
    parameters:
      - $ref: "#/components/parameters/name"
      - $ref: "#/components/parameters/cursorPrefix"
      - $ref: "#/components/parameters/member"
    post:
      operationId: heartbeatPrefixCursor
      x-scope: read
      x-kind: named
      summary: Renew a member's lease while it handles a batch
      responses:
        "200": {$ref: "#/components/responses/done"}
        default: {$ref: "#/components/responses/problem"}
  /v1/prefix-cursors/{name}/leave:
    parameters:
      - $ref: "#/components/parameters/name"
      - $ref: "#/components/parameters/cursorPrefix"
      - $ref: "#/components/parameters/member"
    post:
      operationId: leavePrefixCursor
      x-scope: read
      x-kind: named
      summary: End a member's lease, so that the others take its shards at once
      responses:
        "200": {$ref: "#/components/responses/done"}
        default: {$ref: "#/components/responses/problem"}
  /v1/users:
    get:
      operationId: listUsers
      x-scope: admin
      x-kind: global
      summary: List all SCRAM users and Kafka ACLs, without paging
      description: Needs an unlimited token with the append, read and admin scopes. Keys and salts are never returned.
      responses:
        "200":
          description: The users and ACLs, sorted.
          headers: {X-Request-Id: {$ref: "#/components/headers/requestId"}}
          content:
            application/json: {schema: {$ref: "#/components/schemas/Users"}}
        default: {$ref: "#/components/responses/problem"}
  /v1/entry:
    get:
      operationId: getKafkaEntry
      x-scope: view
      x-kind: global
      summary: Show the state of this server's Kafka entry
      responses:
        "200":
          description: Its number of shard ports, the owners that it cannot relay to, and the clients that keep crossing zones.
          headers: {X-Request-Id: {$ref: "#/components/headers/requestId"}}
          content:
            application/json: {schema: {type: object}}
        default: {$ref: "#/components/responses/problem"}
  /v1/limited:
    get:
      operationId: listLimitedCallers
      x-scope: view
      x-kind: global
      summary: List the tokens and users that this server has limited in the last minute
      responses:
        "200":
          description: Up to 200 callers, sorted by name. The status has those of all writers in limited_callers.
          headers: {X-Request-Id: {$ref: "#/components/headers/requestId"}}
          content:
            application/json:
              schema:
                type: array
                items:
                  type: object
                  required: [caller, reasons]
                  properties:
                    caller: {type: string}
                    reasons: {type: array, items: {type: string, enum: [append-rate, max-reads, requests, reads, follows, memory, mirror]}}
                    append_rate: {type: integer, description: The token's limit in bytes per second.}
                    max_reads: {type: integer}
        default: {$ref: "#/components/responses/problem"}
  /v1/shards:
    get:
      operationId: listShards
      x-scope: view
      x-kind: global
      summary: List the shards that this server owns
      responses:
        "200":
          description: The state of each shard.
          headers: {X-Request-Id: {$ref: "#/components/headers/requestId"}}
          content:
            application/json: {schema: {type: [array, "null"], items: {type: object}}}
        default: {$ref: "#/components/responses/problem"}
  /v1/shards/{shard}/rows:
    parameters:
      - $ref: "#/components/parameters/shard"
      - $ref: "#/components/parameters/epoch"
    get:
      operationId: readShard
      x-scope: view
      x-kind: global
      summary: Read or follow all streams of a shard in order
      parameters:
        - $ref: "#/components/parameters/from"
        - $ref: "#/components/parameters/after"
        - $ref: "#/components/parameters/to"
        - $ref: "#/components/parameters/since"
        - $ref: "#/components/parameters/until"
        - $ref: "#/components/parameters/contains"
        - $ref: "#/components/parameters/severity"
        - $ref: "#/components/parameters/where"
        - $ref: "#/components/parameters/all"
        - $ref: "#/components/parameters/any"
        - $ref: "#/components/parameters/readFormat"
        - $ref: "#/components/parameters/rowLimit"
        - $ref: "#/components/parameters/follow"
        - $ref: "#/components/parameters/published"
        - $ref: "#/components/parameters/lastEventId"
        - $ref: "#/components/parameters/endMarker"
      responses:
        "200": {$ref: "#/components/responses/rows"}
        default: {$ref: "#/components/responses/problem"}
  /v1/shards/{shard}/consumers:
    parameters:
      - $ref: "#/components/parameters/shard"
      - $ref: "#/components/parameters/epoch"
    get:
      operationId: listConsumers
      x-scope: view
      x-kind: global
      summary: List a shard's consumers
      responses:
        "200":
          description: The consumers, sorted by name.
          headers: {X-Request-Id: {$ref: "#/components/headers/requestId"}}
          content:
            application/json: {schema: {type: array, items: {$ref: "#/components/schemas/Consumer"}}}
        default: {$ref: "#/components/responses/problem"}
  /v1/shards/{shard}/consumers/{name}:
    parameters:
      - $ref: "#/components/parameters/shard"
      - $ref: "#/components/parameters/name"
      - $ref: "#/components/parameters/epoch"
    get:
      operationId: getConsumer
      x-scope: view
      x-kind: global
      summary: Get a consumer
      responses:
        "200": {$ref: "#/components/responses/consumer"}
        default: {$ref: "#/components/responses/problem"}
    put:
      operationId: makeConsumer
      x-scope: read
      x-kind: global
      summary: Create a consumer if it does not exist
      parameters:
        - name: after
          in: query
          description: Start after this position. By default the consumer starts at the oldest row.
          schema: {type: string}
      responses:
        "200": {$ref: "#/components/responses/consumer"}
        default: {$ref: "#/components/responses/problem"}
    delete:
      operationId: removeConsumer
      x-scope: admin
      x-kind: global
      summary: Delete a consumer
      responses:
        "200": {$ref: "#/components/responses/done"}
        default: {$ref: "#/components/responses/problem"}
  /v1/shards/{shard}/consumers/{name}/ack:
    parameters:
      - $ref: "#/components/parameters/shard"
      - $ref: "#/components/parameters/name"
      - $ref: "#/components/parameters/epoch"
    post:
      operationId: ackConsumer
      x-scope: read
      x-kind: global
      description: A token selects its own epoch. A seq without epoch is refused (400) if it may name a row from before a reshard.
      summary: Acknowledge all rows up to a position
      requestBody:
        required: true
        content:
          application/json: {schema: {$ref: "#/components/schemas/Ack"}}
      responses:
        "200": {$ref: "#/components/responses/consumer"}
        default: {$ref: "#/components/responses/problem"}
  /v1/shards/{shard}/consumers/{name}/pull:
    parameters:
      - $ref: "#/components/parameters/shard"
      - $ref: "#/components/parameters/name"
      - $ref: "#/components/parameters/epoch"
    post:
      operationId: pullConsumer
      x-scope: read
      x-kind: global
      description: Trimmed and deleted rows are omitted. If only such rows follow the cursor, the pull moves the cursor past them.
      summary: Read the rows after a consumer's cursor, with the tokens to acknowledge them
      parameters:
        - name: limit
          in: query
          schema: {type: integer, minimum: 1, maximum: 100000, default: 1000}
        - $ref: "#/components/parameters/wait"
        - $ref: "#/components/parameters/endMarker"
      responses:
        "200": {$ref: "#/components/responses/rows"}
        default: {$ref: "#/components/responses/problem"}
  /v1/flush:
    post:
      operationId: flush
      x-scope: admin
      x-kind: filtered
      summary: Wait until acknowledged rows are in the bucket and catalog
      parameters:
        - name: Strandline-Forward
          in: header
          description: With false, flush only this writer.
          schema: {type: string}
        - name: Strandline-Flush
          in: header
          description: The shards whose owners must confirm the flush, as all or a list such as 0,3. The default is all with automatic writers, and otherwise the owners that may hold forwarded rows.
          schema: {type: string}
        - name: Prefer
          in: header
          description: With return=representation, the response has terms.
          schema: {type: string}
      responses:
        "200":
          description: Success.
          headers: {X-Request-Id: {$ref: "#/components/headers/requestId"}}
          content:
            application/json:
              schema:
                type: object
                required: [status]
                properties:
                  status: {type: string}
                  skipped:
                    description: Shards whose flush is not confirmed and was not required.
                    type: array
                    items: {type: integer, minimum: 0}
                  shards:
                    description: The shards that were flushed. Only sent to a forwarding writer.
                    type: array
                    items: {type: integer, minimum: 0}
                  terms:
                    description: The current term of each selected shard, if Prefer asks for it. Rows of an earlier term may have been left behind by a failover.
                    type: array
                    items: {type: object, properties: {epoch: {type: integer}, shard: {type: integer}, term: {type: integer}}}
        default: {$ref: "#/components/responses/problem"}
  /v1/status:
    get:
      operationId: status
      x-scope: view
      x-kind: global
      summary: Get the deployment's status
      description: The field server has the address of the responding process, and the problems that only it can see.
      parameters:
        - name: objects
          in: query
          description: With false, omit the object counts, which cost one LIST request per 1,000 objects in the bucket.
          schema: {type: boolean, default: true}
        - name: writers
          in: query
          description: With true, a writer also queries the other writers, so that shards and problems cover all of them.
          schema: {type: boolean, default: false}
        - name: partial
          in: query
          description: With true, the server responds within 15 s. If it could not read everything, the response has the field incomplete.
          schema: {type: boolean, default: false}
        - name: probe
          in: query
          description: With true, the server times one or two requests to the bucket, so that a slow bucket shows even if it is idle.
          schema: {type: boolean, default: false}
      responses:
        "200": {$ref: "#/components/responses/document"}
        default: {$ref: "#/components/responses/problem"}
  /v1/explain:
    get:
      operationId: explain
      x-scope: view
      x-kind: global
      summary: Show why an object exists or where a row is stored
      parameters:
        - {name: key, in: query, schema: {type: string}}
        - {name: stream, in: query, schema: {type: string}}
        - {name: pos, in: query, schema: {type: string}}
        - {name: read, in: query, schema: {type: string, enum: ["true", "false"]}}
      responses:
        "200": {$ref: "#/components/responses/document"}
        default: {$ref: "#/components/responses/problem"}
  /v1/events:
    get:
      operationId: listEvents
      x-scope: view
      x-kind: global
      summary: List the catalog's audit table, newest first
      description: "Returns `{events: [{id, time, kind, subject, detail}], next?}`."
      parameters:
        - {name: before, in: query, description: The previous page's next., schema: {type: integer, minimum: 0}}
        - {name: limit, in: query, schema: {type: integer, minimum: 1, maximum: 1000, default: 100}}
      responses:
        "200": {$ref: "#/components/responses/document"}
        default: {$ref: "#/components/responses/problem"}
  /v1/deletes:
    get:
      operationId: listDeletes
      x-scope: view
      x-kind: filtered
      summary: List deletes, trims and erasures, newest first, and when their rows leave the bucket
      description: >-
        Returns `{time, deletes, next?}`. Each delete has `time`, its event's `kind`, `leaves_by` and `state`, and where
        they apply `name`, `name_erased`, `before`, `streams`, `rows`, `rows_estimated`, `by`, `by_other`, `purge`,
        `uncertain`, `receipt`, `reference`, `removed_at` and `promised_by`. `leaves_by` is the expected date, which a rebuild or a
        longer read grace can delay. `promised_by` is then the receipt's deadline. The state is `removed` with a complete receipt,
        which can be that of a later purge, and `overdue` with an overdue one. Otherwise it is `scheduled` before `leaves_by`, then
        `overdue` while work remains that may be its own, and else `elapsed`.
        A limited token sees its own deletes, and those of its streams without their callers and receipts.
      parameters:
        - {name: stream, in: query, description: Only deletes of this stream or of a prefix of it., schema: {type: string}}
        - {name: prefix, in: query, description: Only deletes that can cover a stream with this prefix., schema: {type: string}}
        - {name: before, in: query, description: The previous page's next., schema: {type: integer, minimum: 0}}
        - {name: limit, in: query, schema: {type: integer, minimum: 1, maximum: 1000, default: 100}}
      responses:
        "200": {$ref: "#/components/responses/document"}
        default: {$ref: "#/components/responses/problem"}
  /v1/storage:
    get:
      operationId: storage
      x-scope: view
      x-kind: global
      summary: Get the estimated live bytes and each shard's last settled position
      description: "Returns `{live_bytes, shards: [{epoch, shard, settled_seq}], dollars_per_gib_month}`. Scans the catalog's refs and makes no bucket request."
      responses:
        "200": {$ref: "#/components/responses/document"}
        default: {$ref: "#/components/responses/problem"}
  /v1/usage:
    get:
      operationId: usage
      x-scope: view
      x-kind: filtered
      summary: Sum rows, stored bytes and their monthly cost by prefix and topic
      description: >-
        Returns `{prefix, entries, other?, total, limited?, bucket?, requests?, dollars_per_gib_month}`, with the largest entry first.
        An entry is `{name, kind, topic?, streams, rows, estimated?, bytes, dollars_per_month}`.
        `bucket` has `live`, `deleted`, `second_copies`, `metadata` and `total`, and is omitted with a prefix or a limited token.
        So is `requests`, which is the response of `/v1/requests`. Rows that are not uploaded yet are not counted.
        Scans the catalog's refs and makes no bucket request.
      parameters:
        - {name: prefix, in: query, schema: {type: string}}
        - {name: depth, in: query, description: The levels of a name after the prefix that identify its entry., schema: {type: integer, minimum: 0, default: 1}}
        - {name: limit, in: query, description: Further entries are summed in other., schema: {type: integer, minimum: 1, maximum: 10000, default: 100}}
      responses:
        "200": {$ref: "#/components/responses/document"}
        default: {$ref: "#/components/responses/problem"}
  /v1/requests:
    get:
      operationId: requests
      x-scope: view
      x-kind: global
      summary: Estimate the monthly cost of bucket requests
      description: >-
        Returns `{processes, per_second, dollars_per_month, missing}` for the writers, the auditors and the responding process.
        A process is `{role, name, auditors?, measured_seconds, per_second, dollars_per_month}`, and `per_second` is `{put, list, get, delete}`.
        `missing` describes the processes that are not counted. Makes no bucket request.
      responses:
        "200": {$ref: "#/components/responses/document"}
        default: {$ref: "#/components/responses/problem"}
  /v1/activity:
    get:
      operationId: activity
      x-scope: view
      x-kind: global
      summary: List the recent work of all auditors
      description: "Returns `{compactions, deletes}`. Each has up to 50 of `{time, text, auditor}`, newest first."
      responses:
        "200": {$ref: "#/components/responses/document"}
        default: {$ref: "#/components/responses/problem"}
  /v1/objects:
    get:
      operationId: listObjects
      x-scope: view
      x-kind: global
      summary: List data objects by key, including those that await deletion
      description: "Returns `{objects: [{key, kind, live_bytes, dead_bytes, rewrite_by?}], next?}`. Sizes are estimates from the catalog."
      parameters:
        - {name: after, in: query, description: The previous page's next., schema: {type: string}}
        - {name: limit, in: query, schema: {type: integer, minimum: 1, maximum: 1000, default: 100}}
      responses:
        "200": {$ref: "#/components/responses/document"}
        default: {$ref: "#/components/responses/problem"}
  /v1/logs:
    post:
      operationId: otlpLogs
      x-scope: append
      x-kind: named
      summary: OTLP/HTTP logs (ExportLogsServiceRequest, protobuf or JSON)
      requestBody:
        required: true
        content:
          application/x-protobuf: {schema: {type: string}}
          application/json: {schema: {type: object}}
      responses:
        default:
          description: The response defined by the OTLP specification.
  /v1/openapi.json:
    get:
      operationId: openapiJSON
      x-scope: view
      x-kind: filtered
      summary: This document as JSON
      responses:
        "200": {$ref: "#/components/responses/document"}
        default: {$ref: "#/components/responses/problem"}
  /v1/openapi.yaml:
    get:
      operationId: openapiYAML
      x-scope: view
      x-kind: filtered
      summary: This document as YAML
      responses:
        "200":
          description: The OpenAPI document.
          headers: {X-Request-Id: {$ref: "#/components/headers/requestId"}}
          content:
            application/yaml: {schema: {}}
        default: {$ref: "#/components/responses/problem"}
  /metrics:
    get:
      operationId: metrics
      x-scope: view
      x-kind: global
      summary: Get Prometheus metrics
      responses:
        default:
          description: Metrics in the requested format.
  /healthz:
    get:
      operationId: healthz
      summary: Liveness check
      security: []
      responses:
        "200": {$ref: "#/components/responses/done"}
        default: {$ref: "#/components/responses/problem"}
  /readyz:
    get:
      operationId: readyz
      summary: Readiness check
      security: []
      responses:
        "200": {$ref: "#/components/responses/ready"}
        default: {$ref: "#/components/responses/problem"}
components:
  securitySchemes:
    token:
      type: http
      scheme: bearer
      description: >-
        The scopes are append, view, read and admin, and read includes view. Each operation gives its scope in x-scope, or * if its description names several.
        Its x-kind says how it treats a token that is limited to some streams or cursors: named checks each name,
        filtered lists and changes only what lies within the token's prefixes and returns 403 for a prefix wholly outside them, and global returns 403.
    basic:
      type: http
      scheme: basic
      description: The token as the password, with any user name. Refused in a browser's cross-site requests.
  headers:
    assumedEpoch:
      description: The epoch of a sequence number or shard that the request gave without one.
      schema: {type: string, pattern: "^[0-9]+$"}
    assumedZone:
      description: Present if a time in the request had no zone.
      schema: {type: string, enum: [UTC]}
    endMarker:
      description: Confirms the request header. A body that then ends with neither the marker nor an error line was truncated.
      schema: {type: boolean}
    requestId:
      description: The client's request ID if it is 1 to 128 letters, digits, dots, underscores or hyphens; otherwise a generated ID.
      schema: {type: string, pattern: "^[A-Za-z0-9._-]{1,128}$"}
  parameters:
    reference:
      name: reference
      in: query
      description: Stored in the receipt of a purge, such as a ticket number. Up to 200 bytes.
      schema: {type: string}
    confirm:
      name: confirm
      in: query
      description: With later, respond once the rows are on the owner's disk, and leave the acknowledgement to the confirm route. It needs a producer that began with sequence 1, and excludes if_last.
      schema: {type: string, enum: [later]}
    deleteIfLast:
      name: if_last
      in: query
      description: Delete only if the stream's last row is at this position, or the stream is empty (none). Otherwise 412, with the position in current.
      schema: {type: string, minLength: 1}
    deleteIfMatch:
      name: If-Match
      in: header
      description: An alternative to if_last. The position may be quoted.
      schema: {type: string, minLength: 1}
    force:
      name: force
      in: query
      description: Take over the shard of a writer that cannot be reached, instead of waiting for another writer or failing with unpublished-rows. Its unpublished local rows are then quarantined, including those of other streams.
      schema: {type: boolean, default: false}
    published:
      name: published
      in: query
      description: Omit local rows that are not uploaded yet. Without it, the request fails with unpublished-rows if their owner cannot be asked. Not with follow.
      schema: {type: boolean, default: false}
    cursorPrefix:
      name: prefix
      in: query
      required: true
      allowEmptyValue: true
      description: Literal text, not a pattern. Empty selects all streams.
      schema: {type: string}
    member:
      name: member
      in: query
      required: true
      description: A name that only this process uses, and keeps for all its requests.
      schema: {type: string, minLength: 1}
    wait:
      name: wait
      in: query
      description: If there is no row, or no stream yet, wait this long for one, such as 30s. The limit is 60s. The response can be empty earlier, if the shard moves or the server stops.
      schema: {type: string}
    stream:
      name: stream
      in: path
      required: true
      description: 1 to 200 bytes of UTF-8; dots and slashes are written %2E and %2F
      schema: {type: string, minLength: 1}
    shard:
      name: shard
      in: path
      required: true
      schema: {type: integer, minimum: 0, maximum: 4294967295}
    name:
      name: name
      in: path
      required: true
      schema: {type: string, minLength: 1}
    epoch:
      name: epoch
      in: query
      description: One epoch. Defaults to the current one; consumer requests then also cover unread rows of earlier epochs.
      schema: {type: integer, minimum: 1, maximum: 4294967295}
    from:
      name: from
      in: query
      description: The first position, inclusive. A seq in the current epoch, EPOCH.SEQ, or a token such as e1.t3.4711. A token is rejected if the log diverged from it. For a stream, now starts after its last row.
      schema: {type: string, minLength: 1}
    after:
      name: after
      in: query
      description: Start after this position. Same format as from.
      schema: {type: string, minLength: 1}
    to:
      name: to
      in: query
      description: The last position, inclusive. Same format as from. Cannot be combined with follow.
      schema: {type: string, minLength: 1}
    since:
      name: since
      in: query
      description: Omit rows whose ts is earlier than this date or time, or older than this duration (for example 10m or 7d, but not 0 or +1h). Omitted rows do not count toward limit.
      schema: {type: string, minLength: 1}
    until:
      name: until
      in: query
      description: Omit rows whose ts is this time or later, written as for since. Cannot be combined with follow.
      schema: {type: string, minLength: 1}
    tail:
      name: tail
      in: query
      description: Start at the last rows that the other parameters select. 0, like from=now, starts after the last row.
      schema: {type: integer, minimum: 0}
    contains:
      name: contains
      in: query
      description: 'Return only rows whose payload, key, headers or transaction ID contain this text, ignoring case. limit and tail count matches. A line {position}, or the event position, gives the place to resume after omitted rows.'
      schema: {type: string, minLength: 1, maxLength: 1024}
    severity:
      name: severity
      in: query
      description: Return only OTLP log records at this level or above, which is trace, debug, info, warn, error, fatal or a number from 1 to 24. Otherwise like contains.
      schema: {type: string, minLength: 1}
    where:
      name: where
      in: query
      description: Return only rows whose field has this value, written PATH=VALUE, as an erasure matches it. Repeat it for further values, of which any must match. Different paths need all or any. Otherwise like contains.
      explode: true
      schema: {type: array, items: {type: string, minLength: 3}}
    all:
      name: all
      in: query
      description: A row must match every path of where.
      schema: {type: boolean}
    any:
      name: any
      in: query
      description: A row needs to match only one path of where.
      schema: {type: boolean}
    readFormat:
      name: format
      in: query
      description: Formats other than envelope return only payloads, as lines, concatenated (raw), as compact JSON lines, as readable log lines or as OTLP/JSON lines. Of those, only logs can be followed. They have no end marker, and abort the connection on a late error.
      schema: {type: string, enum: [envelope, lines, raw, json, logs, otlp-json], default: envelope}
    rulePrefix:
      name: prefix
      in: query
      required: true
      allowEmptyValue: true
      description: Literal text, not a pattern. The empty prefix matches every stream.
      schema: {type: string}
    dryRun:
      name: dry_run
      in: query
      description: Report what would be deleted, and change nothing.
      schema: {type: boolean, default: false}
    rowLimit:
      name: limit
      in: query
      description: Maximum number of rows.
      schema: {type: integer, minimum: 1}
    follow:
      name: follow
      in: query
      description: Keep waiting for new rows. Uses server-sent events if the client accepts text/event-stream.
      schema: {type: boolean}
    endMarker:
      name: Strandline-End-Marker
      in: header
      description: 'Requests a last line {"end":true} (with server-sent events, an event named "end") on a complete response.'
      schema: {type: boolean}
    lastEventId:
      name: Last-Event-ID
      in: header
      description: The id of the last row or start event. With follow, overrides from, after, tail and a relative since.
      schema: {type: string}
  responses:
    appendResults:
      description: One result per append, in request order. The status is 207 if some are errors. The request fails if all are, and with key_field if any is.
      headers:
        X-Request-Id: {$ref: "#/components/headers/requestId"}
        Strandline-Assumed-Zone: {$ref: "#/components/headers/assumedZone"}
      content:
        application/vnd.strandline.positions:
          schema:
            type: string
            description: "Only if Accept begins with this type, all appends succeeded and there is no key_field. Base64 of unsigned LEB128 numbers: the number of shards, then each append's epoch, shard, term, first seq, rows and flags (1 repeated, 2 pending)."
        application/json:
          schema:
            type: object
            required: [shards, results]
            properties:
              shards: {type: integer, minimum: 1, description: The number of shards in the current epoch.}
              unrouted: {type: integer, description: "With key_field, how many events went to the default stream."}
              untimed: {type: integer, description: "With key_field, how many events got the time of arrival instead of their time_field."}
              warning: {type: string, description: Names the first of those events and the cause.}
              results:
                type: array
                items:
                  oneOf:
                    - $ref: "#/components/schemas/Appended"
                    - type: object
                      required: [error]
                      properties:
                        error: {$ref: "#/components/schemas/Problem"}
    problem:
      description: An error. Match on its code, which is stable.
      headers: {X-Request-Id: {$ref: "#/components/headers/requestId"}}
      content:
        application/problem+json: {schema: {$ref: "#/components/schemas/Problem"}}
    rows:
      description: One row per line (schema Line). A final line with an error field (schema Problem) means the response is incomplete.
      headers:
        X-Request-Id: {$ref: "#/components/headers/requestId"}
        Strandline-End-Marker: {$ref: "#/components/headers/endMarker"}
        Strandline-Assumed-Zone: {$ref: "#/components/headers/assumedZone"}
        Strandline-Assumed-Epoch: {$ref: "#/components/headers/assumedEpoch"}
        Strandline-Resume:
          description: When following with tail or from=now, the query parameter to use instead when reconnecting before the first row.
          schema: {type: string}
        Strandline-Served-By:
          description: Whether the response comes from the shard's owner, which also has rows not uploaded yet.
          schema: {type: string, enum: [owner_resident, non_owner_cold_load]}
        Strandline-Complete:
          description: With non_owner_cold_load, the response has every acknowledged row that was requested, or ends with an error. It can be absent with published, follow or wait.
          schema: {type: string, enum: ["true"]}
        Strandline-Open-Transaction:
          description: The read stopped at an open Kafka transaction, so later rows are missing. A long response has it only as a trailer. The end marker then has "open_transaction":true.
          schema: {type: string, enum: ["true"]}
        Strandline-No-Severity:
          description: severity has omitted rows that have none, or are not OTLP log records. A long response has it only as a trailer. End markers and position lines then have "no_severity":true.
          schema: {type: string, enum: ["true"]}
        Strandline-Uncertain:
          description: where has omitted rows that may match, such as those that are not JSON. A long response has it only as a trailer. End markers and position lines then have "uncertain":true.
          schema: {type: string, enum: ["true"]}
        Strandline-Term:
          description: the owner's term
          schema: {type: string, pattern: "^[0-9]+$"}
        Strandline-Epoch:
          description: The epoch that plain sequence numbers refer to.
          schema: {type: string, pattern: "^[0-9]+$"}
        Strandline-Owner:
          description: The owner that served a forwarded request. Otherwise, the last known owner, which would deliver rows sooner.
          schema: {type: string}
      content:
        application/x-ndjson: {schema: {type: string}}
        application/jsonl: {}
        text/plain: {schema: {type: string}}
        application/octet-stream: {schema: {type: string, format: binary}}
        text/event-stream: {schema: {type: string}}
    consumer:
      description: The consumer's current state.
      headers:
        X-Request-Id: {$ref: "#/components/headers/requestId"}
        Strandline-Assumed-Epoch: {$ref: "#/components/headers/assumedEpoch"}
      content:
        application/json: {schema: {$ref: "#/components/schemas/Consumer"}}
    ready:
      description: The server is ready. If deletes are suspended, holds lists the reasons.
      headers: {X-Request-Id: {$ref: "#/components/headers/requestId"}}
      content:
        application/json:
          schema:
            type: object
            required: [status]
            additionalProperties: false
            properties:
              status: {type: string}
              holds: {type: array, items: {type: string}}
              outage: {$ref: "#/components/schemas/Outage"}
    done:
      description: Success.
      headers: {X-Request-Id: {$ref: "#/components/headers/requestId"}}
      content:
        application/json:
          schema:
            type: object
            required: [status]
            additionalProperties: false
            properties:
              status: {type: string}
    document:
      description: A JSON document. Later versions may add fields.
      headers: {X-Request-Id: {$ref: "#/components/headers/requestId"}}
      content:
        application/json: {schema: {type: object}}
  schemas:
    Seq: {type: integer, minimum: 0}
    Token: {type: string, pattern: "^e[0-9]+\\.t[0-9]+\\.[0-9]+$"}
    Position:
      type: object
      required: [epoch, seq]
      additionalProperties: false
      properties:
        epoch: {type: integer, minimum: 0}
        seq: {$ref: "#/components/schemas/Seq"}
    Appended:
      type: object
      required: [stream, epoch, shard, term, first, last, rows, first_token, last_token]
      additionalProperties: false
      properties:
        stream: {type: string}
        epoch: {type: integer}
        shard: {type: integer}
        term: {type: integer}
        first: {$ref: "#/components/schemas/Seq"}
        last: {$ref: "#/components/schemas/Seq"}
        rows: {type: integer, minimum: 1}
        first_token: {$ref: "#/components/schemas/Token"}
        last_token: {$ref: "#/components/schemas/Token"}
        repeated:
          description: An earlier attempt with this key, or producer and sequence, stored the rows, and this one stored nothing. They may have been deleted since.
          type: boolean
        pending:
          description: The rows are not acknowledged until they are confirmed. Only with confirm=later.
          type: boolean
        warning:
          description: The rows were stored, but the body looks like indented JSON and was split into lines. Setting format suppresses it.
          type: string
    AppendHeader:
      description: A stream or producer may appear only once in a request.
      type: object
      required: [stream, rows]
      additionalProperties: false
      properties:
        stream: {type: string, minLength: 1}
        rows: {type: integer, minimum: 1}
        producer: {type: string, minLength: 1, maxLength: 200}
        sequence: {type: integer, minimum: 0}
        if_last: {type: string, minLength: 1}
    RowIn:
      description: One line of an NDJSON body. Set either payload or payload_base64.
      type: object
      additionalProperties: false
      properties:
        payload: {type: string}
        payload_base64: {type: string}
        ts:
          description: RFC 3339 or any other form that time_field accepts, including a Unix time. A time without a zone is UTC.
          type: [string, number]
        txn: {type: string}
        txn_base64: {type: string}
        key: {type: string, description: Only in a partition of a topic. An absent key is null.}
        key_base64: {type: string}
        headers: {$ref: "#/components/schemas/RecordHeaders"}
        payload_null: {type: boolean, description: The Kafka value is null and the payload is empty.}
        kafka_timestamp: {type: string, description: A Kafka timestamp outside the years 1678 to 2262 as a decimal number. It overrides ts.}
    RecordHeaders:
      description: A Kafka record's headers, in order. An absent value is null.
      type: array
      items:
        type: object
        additionalProperties: false
        properties:
          key: {type: string}
          key_base64: {type: string}
          value: {type: string}
          value_base64: {type: string}
    Line:
      description: a row
      type: object
      required: [stream, epoch, seq, ts]
      additionalProperties: false
      properties:
        stream: {type: string}
        epoch: {type: integer}
        seq: {$ref: "#/components/schemas/Seq"}
        ts: {type: string, format: date-time}
        offset: {type: integer, description: Only in a partition of a topic.}
        key: {type: string, description: Only in a partition of a topic. An absent key is null.}
        key_base64: {type: string}
        headers: {$ref: "#/components/schemas/RecordHeaders"}
        payload_null: {type: boolean, description: The Kafka value is null and the payload is empty.}
        kafka_timestamp: {type: string, description: A Kafka timestamp outside the years 1678 to 2262 as a decimal number. It overrides ts.}
        txn: {type: string}
        txn_base64: {type: string}
        payload: {type: string}
        payload_base64: {type: string}
        token: {$ref: "#/components/schemas/Token"}
        key_schema: {$ref: "#/components/schemas/Decoded"}
        payload_schema: {$ref: "#/components/schemas/Decoded"}
        log:
          description: A row of OTLP logs as format=logs prints it, with its first record's level from 1 to 24, its body, and its attributes and resource as JSON text.
          type: object
          properties: {text: {type: string}, records: {type: integer}, severity: {type: integer}, body: {type: string}, attributes: {type: string}, resource: {type: string}}
    Decoded:
      description: A key or value that starts with a schema ID. It has either text or error.
      type: object
      required: [id]
      additionalProperties: false
      properties:
        id: {type: integer}
        type: {type: string, enum: [AVRO, PROTOBUF, JSON]}
        text: {type: string, description: The data as JSON.}
        error: {type: string, description: Why the data was not decoded.}
    StreamOut:
      type: object
      required: [stream, live_from, last, deleted, created]
      additionalProperties: false
      properties:
        unpublished: {$ref: "#/components/schemas/Position"}
        stream: {type: string}
        live_from: {$ref: "#/components/schemas/Position"}
        last: {$ref: "#/components/schemas/Position"}
        deleted: {type: boolean}
        created: {type: string, format: date-time}
        details:
          type: object
          required: [shard, rows, bytes]
          properties:
            shard: {type: integer}
            rows: {type: integer}
            bytes: {type: integer}
            partial: {type: boolean, description: Only the first 1000 refs were counted.}
            estimated: {type: boolean, description: A partly trimmed row range was prorated.}
            last_write: {type: string, format: date-time, description: When the last uploaded row arrived.}
            erased_rows: {type: integer, description: How many of its rows were erased. Absent if there are none or the count is unavailable.}
            retention: {$ref: "#/components/schemas/RetentionRule"}
            cursors: {type: array, items: {$ref: "#/components/schemas/Cursor"}}
    Topic:
      type: object
      required: [topic]
      additionalProperties: false
      properties:
        topic: {type: string}
        partitions: {type: integer}
        configs: {type: object, additionalProperties: {type: string}}
        deleting: {type: boolean}
        receipt: {$ref: "#/components/schemas/ReceiptID"}
        import:
          description: Present if the topic is or was imported. While it is copying, appends are refused.
          type: object
          required: [phase, source, started]
          additionalProperties: false
          properties:
            phase: {type: string, enum: [copying, finished, abandoned]}
            source: {type: string, description: Identifies the source's cluster and topic.}
            started: {type: string, format: date-time}
        defaults: {type: object, additionalProperties: {type: string}, description: The configs that are not set.}
        cluster_defaults: {type: object, additionalProperties: {type: string}, description: The defaults that are set for all topics.}
        details:
          description: The partitions, in order.
          type: array
          items:
            type: object
            required: [stream, shard, start, end]
            additionalProperties: false
            properties:
              stream: {type: string}
              shard: {type: integer}
              leader: {type: string, description: "The Kafka address of the shard's owner."}
              start: {type: integer, format: int64, description: "The first offset, or -1 if that record is lost."}
              end: {type: integer, format: int64, description: The offset after the last record that consumers can see.}
              cleaned: {type: integer, format: int64, description: "In a compacted topic, the offset before which no key occurs twice."}
              cleaned_at: {type: string, format: date-time, description: When the partition was last cleaned.}
              records: {type: integer, format: int64, description: "From start to end, including those that were aborted or removed by compaction."}
              bytes: {type: integer, format: int64, description: The size of the uploaded records before compression.}
              stored_bytes: {type: integer, format: int64, description: The size of the live records in the bucket.}
              sent_bytes: {type: integer, format: int64, description: The size of the uploaded records as they were sent. It is what retention.bytes limits.}
              unpublished: {type: boolean, description: A writer may have records that are not uploaded yet.}
    Group:
      type: object
      required: [group, state, protocol, members]
      additionalProperties: false
      properties:
        group: {type: string}
        state: {type: string, description: "As in Kafka, such as Empty or Stable."}
        protocol: {type: string, enum: [classic, consumer]}
        type: {type: string, description: "The protocol type, such as consumer or connect."}
        members: {type: integer}
        coordinator: {type: string, description: Its Kafka address. A list omits this and the following fields.}
        assignor: {type: string}
        generation: {type: integer}
        member_details:
          type: array
          items:
            type: object
            required: [id, client, host, partitions]
            additionalProperties: false
            properties:
              id: {type: string}
              instance: {type: string}
              client: {type: string}
              host: {type: string}
              partitions: {type: object, additionalProperties: {type: array, items: {type: integer}}}
    GroupList:
      type: object
      required: [groups]
      additionalProperties: false
      properties:
        groups: {type: array, items: {$ref: "#/components/schemas/Group"}}
        next: {type: string}
    OffsetChange:
      type: object
      required: [topic, partition, old, new]
      additionalProperties: false
      properties:
        topic: {type: string}
        partition: {type: integer}
        old: {type: integer, format: int64, description: "The committed offset, or -1 if there was none."}
        new: {type: integer, format: int64}
    PrefixProtection:
      type: object
      required: [prefix, protected]
      properties:
        prefix: {type: string}
        protected: {type: boolean}
    RetentionRule:
      type: object
      required: [prefix]
      additionalProperties: false
      properties:
        prefix: {type: string}
        age: {type: string}
        idle: {type: string}
        warning: {type: string, description: Present if the change keeps rows for longer than before. It names the old and the new retention.}
        expiring:
          description: In a dry run, an estimate of what would expire now.
          type: object
          required: [streams, rows, bytes]
          properties:
            streams: {type: integer}
            rows: {type: integer}
            bytes: {type: integer}
    Cursor:
      description: next is the first position that is not acknowledged; epoch 0 is the start. Only listings have the optional fields.
      type: object
      required: [stream, name, next]
      additionalProperties: false
      properties:
        stream: {type: string}
        name: {type: string}
        prefix: {type: string, description: Only a prefix cursor has it. Its stream is empty and its next is zero.}
        members: {type: integer, description: The live members of a prefix cursor.}
        next: {$ref: "#/components/schemas/Position"}
        lag: {type: integer, description: Live rows from next on. Only the stream's owner counts rows not uploaded yet.}
        lag_seconds: {type: number, description: Since the oldest unread record arrived. Missing if unknown.}
        estimated: {type: boolean}
        trimmed: {type: boolean, description: Unacknowledged rows were deleted. Reset the cursor.}
        updated: {type: string, format: date-time}
    LagTotal:
      type: object
      required: [records, seconds]
      additionalProperties: false
      properties:
        time: {type: string, format: date-time, description: Only in a history.}
        records: {type: integer}
        seconds: {type: number, description: Since the oldest unread record arrived.}
        unknown: {type: integer, description: Partitions or streams that could not be measured and are not included.}
        estimated: {type: boolean}
    LagSummary:
      type: object
      required: [total, groups, cursors, history]
      additionalProperties: false
      properties:
        total: {$ref: "#/components/schemas/LagTotal"}
        groups: {$ref: "#/components/schemas/LagTotal"}
        cursors: {$ref: "#/components/schemas/LagTotal"}
        history: {type: array, description: The known totals of the last 30 minutes in order., items: {$ref: "#/components/schemas/LagTotal"}}
    CursorPage:
      type: object
      required: [cursors]
      additionalProperties: false
      properties:
        cursors: {type: array, items: {$ref: "#/components/schemas/Cursor"}}
        next: {type: string}
    Transaction:
      type: object
      required: [id, number, producer_id, epoch, started, age_seconds, timeout_seconds, partitions]
      additionalProperties: false
      properties:
        id: {type: string, description: The transactional ID.}
        number: {type: string, description: A 64-bit decimal number that no other transaction has.}
        producer_id: {type: string}
        epoch: {type: integer}
        started: {type: string, format: date-time}
        age_seconds: {type: number}
        timeout_seconds: {type: number}
        partitions: {type: object, description: By topic., additionalProperties: {type: array, items: {type: integer}}}
        groups: {type: array, items: {type: string}}
    Users:
      type: object
      required: [enabled, suspended, users, acls]
      additionalProperties: false
      properties:
        enabled: {type: boolean, description: False if the process has no token file. Both lists are then empty.}
        suspended: {type: boolean, description: True if only tokens are admitted until an operator confirms the result of a rebuild.}
        users:
          type: array
          items:
            type: object
            required: [name, iterations]
            additionalProperties: false
            properties:
              name: {type: string}
              iterations: {type: object, description: By SCRAM mechanism., additionalProperties: {type: integer}}
        acls:
          type: array
          items:
            type: object
            required: [principal, permission, operation, resource_type, pattern_type, resource_name, host]
            additionalProperties: false
            properties:
              principal: {type: string}
              permission: {type: string}
              operation: {type: string}
              resource_type: {type: string}
              pattern_type: {type: string}
              resource_name: {type: string}
              host: {type: string}
    GroupPage:
      type: object
      required: [groups]
      additionalProperties: false
      properties:
        groups:
          type: array
          items:
            type: object
            required: [group, topic, members, partitions, updated]
            additionalProperties: false
            properties:
              group: {type: string}
              topic: {type: string}
              members: {type: integer, description: The count after the group's last rebalance.}
              partitions:
                type: array
                items:
                  type: object
                  required: [partition, stream, offset]
                  additionalProperties: false
                  properties:
                    partition: {type: integer}
                    stream: {type: string}
                    offset: {type: integer, description: The committed offset. -1 before the first commit.}
                    lag: {type: integer, description: Live records from the offset on. Missing if the partition's end cannot be read.}
                    lag_seconds: {type: number, description: Since the oldest unread record arrived. Missing if unknown.}
                    end: {type: integer, description: The next offset that consumers will see.}
                    estimated: {type: boolean}
              total: {$ref: "#/components/schemas/LagTotal"}
              updated: {type: string, format: date-time}
        next: {type: string}
    CursorAck:
      type: object
      required: [token]
      additionalProperties: false
      properties:
        token: {type: string, description: The token or EPOCH.SEQ of the last processed row.}
    PurgeQuery:
      type: object
      required: [streams]
      additionalProperties: false
      properties:
        streams: {type: array, minItems: 1, maxItems: 1000, items: {type: string}}
    EraseRequest:
      type: object
      description: Give one of stream, prefix and topic. Each path of where is a condition, and so are contains and the keys. Any of its values meets a condition. Positions add their rows to the matches. The limit is a million values and 32 MiB.
      additionalProperties: false
      properties:
        stream: {type: string}
        prefix: {type: string, description: The empty prefix selects every stream. If a limited token covers only a part of it then the request fails with unchecked-rows.}
        topic: {type: string}
        where:
          type: object
          description: The values of each dotted path in a JSON payload. "42" matches that string and that number.
          additionalProperties: {type: array, items: {type: string}}
        contains: {type: array, items: {type: string}, description: "Whole values to find in any case, in the payload, key, headers and transaction ID."}
        substring: {type: boolean, description: "Contains also matches a part of a longer address, number or word."}
        all: {type: boolean, description: A row must meet every condition. Several conditions need all or any.}
        any: {type: boolean, description: One of the conditions is enough.}
        maybe_lists:
          type: array
          maxItems: 200
          items: {type: string}
          description: Repeats the values that a person has typed with a comma or a semicolon, and may have meant as several. The request is refused if one matches no row, unless it has matched in an earlier erasure.
        keys: {type: array, items: {type: string}, description: Exact keys of Kafka records.}
        keys_base64: {type: array, items: {type: string}}
        positions: {type: array, items: {type: string}, description: "Positions or tokens in the stream, or PARTITION:OFFSET in the topic."}
        reference: {type: string, description: Stored in the receipt. A repeated request with the same reference continues its receipt.}
        keep_reviewed:
          type: boolean
          description: Add it to a request that has failed with unchecked-rows, to record that those rows were reviewed and are kept. It needs the receipt's reference or ID as reference. It is refused unless it repeats that search, and keeps only rows that it has listed.
        dry_run: {type: boolean}
        show_rows: {type: boolean, description: "With dry_run, returns the rows that would be deleted and the uncertain ones. It needs the scope read too."}
    FoundRow:
      type: object
      required: [verdict, stream, position, text]
      additionalProperties: false
      properties:
        verdict: {type: string, enum: [matched, superseded, uncertain]}
        reason: {type: string, description: Why the row is uncertain.}
        stream: {type: string}
        position: {type: string, description: EPOCH.SEQ}
        text: {type: string, description: "The first 64 KiB of the key, headers and payload, with control characters escaped."}
    RowsPerValue: {type: array, items: {type: integer}}
    Erased:
      type: object
      additionalProperties: false
      properties:
        rows: {type: integer, description: Rows that matched and were not erased before.}
        superseded: {type: integer, description: Older values of compacted keys whose newest value matched. They are erased too.}
        streams: {type: integer}
        selected_streams: {type: integer, description: Streams that were searched.}
        limited_to: {type: array, items: {type: string}, description: The prefixes that were searched if the token covers only a part of the selection.}
        missing_fields: {type: array, items: {type: string}, description: Paths of where that only unchecked rows can have.}
        matches:
          type: object
          description: The number of rows that each value has certainly matched, arranged like the request. keys has keys and keys_base64, in the order of the body.
          additionalProperties: false
          properties:
            where: {type: object, additionalProperties: {$ref: "#/components/schemas/RowsPerValue"}}
            contains: {$ref: "#/components/schemas/RowsPerValue"}
            keys: {$ref: "#/components/schemas/RowsPerValue"}
        unmatched_values: {type: integer, description: Values that have matched no row.}
        refusal: {type: string, description: Set in a dry run if deletion protection would refuse the erasure.}
        searched: {type: integer}
        unchecked: {type: integer, description: "Rows that may match, and were kept. The sample has up to 1,000 ranges."}
        uncertain: {type: integer, description: "Those of them that were read. The others are damaged, or outside the log."}
        reviewed: {type: integer, description: Rows that were kept because of keep_reviewed. They are not unchecked.}
        unchecked_sample:
          type: array
          items:
            type: object
            required: [rows, reason]
            additionalProperties: false
            properties:
              stream: {type: string}
              first: {$ref: "#/components/schemas/Position"}
              last: {$ref: "#/components/schemas/Position"}
              rows: {type: integer}
              reason: {type: string}
        missing: {type: integer, description: Positions whose rows were erased or deleted earlier.}
        missing_sample: {type: array, items: {type: string}}
        dry_run: {type: boolean}
        receipt: {type: string, description: The receipt's ID.}
        receipt_rows: {type: integer, description: Includes the rows of earlier requests with the same receipt.}
        reference: {type: string}
        state: {type: string, enum: [pending, complete, partial]}
        deadline: {type: string, format: date-time}
        partial: {type: boolean, description: "The receipt has gaps, and will not end as complete until they are closed."}
        row: {$ref: "#/components/schemas/FoundRow"}
        error: {$ref: "#/components/schemas/Problem"}
    PurgeRecord:
      type: object
      required: [stream]
      additionalProperties: false
      properties:
        stream: {type: string}
        purged_before: {$ref: "#/components/schemas/Position"}
        complete_since: {type: string, format: date-time, description: The record may lack purges that finished until this time.}
        created: {type: string, format: date-time, description: Absent if the catalog does not have the stream.}
        erased:
          type: array
          description: The stream's erased rows, which an undelete omits.
          items:
            type: object
            required: [epoch, shard, seqs]
            additionalProperties: false
            properties:
              epoch: {type: integer}
              shard: {type: integer}
              seqs: {type: string, description: In an internal encoding.}
              restored: {type: boolean, description: An undelete had copied rows into the stream.}
        unsearched:
          type: array
          description: The rows that were already deleted when an erasure searched the stream, as those of an epoch before a seq. Each such erasure has at least one entry.
          items:
            type: object
            required: [at, before]
            additionalProperties: false
            properties:
              at: {type: string, format: date-time}
              before: {$ref: "#/components/schemas/Position"}
        erasures_complete_since: {type: string, format: date-time, description: Both lists may lack erasures until this time.}
        last_erasure: {type: string, format: date-time, description: When the deployment's newest erasure was requested.}
        last_copy_erasure: {type: string, format: date-time, description: When rows were last erased from another stream that an undelete had copied rows into.}
        deployment: {type: string, description: The ID of the deployment whose positions these are.}
    PrefixDeleted:
      type: object
      required: [prefix, streams, sample]
      additionalProperties: false
      properties:
        prefix: {type: string}
        streams: {type: integer}
        sample: {type: array, items: {type: string}, description: The first ten names.}
        skipped_shards: {type: array, items: {type: integer}, description: Shards whose writer could not be reached. A dry run omits the rows on its disk. A forced delete has taken them over.}
        limited_to: {type: array, items: {type: string}, description: "The covered prefixes, if the token covers only a part of the requested one. A purge's receipt then ends as partial."}
        epoch: {type: integer, description: The epoch of shards.}
        shards: {type: array, items: {type: integer}, description: The shards that a request with owned covered.}
        dry_run: {type: boolean}
        purging: {type: boolean}
        receipt: {$ref: "#/components/schemas/ReceiptID"}
    Trim:
      type: object
      oneOf: [{required: [below]}, {required: [before]}]
      additionalProperties: false
      properties:
        below:
          description: The first position to keep.
          type: [string, integer]
        before:
          description: A time, or a duration ago such as 7d. Deletes the rows up to the first whose ts is this time or later. A time without a zone is UTC.
          type: string
    ReceiptID: {type: string, description: "The ID of a receipt."}
    ReceiptPage:
      type: object
      required: [receipts]
      additionalProperties: false
      properties:
        receipts: {type: array, items: {$ref: "#/components/schemas/Receipt"}}
        next: {type: string, description: Missing on the last page.}
    Receipt:
      type: object
      required: [id, kind, requested_by, requested_at, rows, streams, deadline, state, overdue, not_covered]
      additionalProperties: false
      properties:
        id: {$ref: "#/components/schemas/ReceiptID"}
        reference: {type: string}
        kind: {type: string, enum: [erase, purge, trim, topic-delete]}
        requested_by: {type: string}
        requested_at: {type: string, format: date-time}
        rows: {type: integer, minimum: 0, description: A purge also covers rows that were deleted before it but does not count them.}
        rows_estimated: {type: boolean}
        superseded: {type: integer, description: Older values of compacted keys that were erased too.}
        unchecked: {type: integer, description: "Rows that may match, and that nobody has erased or reviewed since."}
        streams: {type: integer}
        deadline: {type: string, format: date-time}
        state: {type: string, enum: [pending, partial, complete], description: "Pending until the auditor has found no copy in any bucket. Then complete if all that the request named was searched, and otherwise partial."}
        overdue: {type: boolean}
        reasons:
          description: Why it is not complete.
          type: array
          items: {type: object, required: [code, detail], properties: {code: {type: string}, detail: {type: string}}}
        checked_at: {type: string, format: date-time}
        completed_at: {type: string, format: date-time}
        limited_to: {type: array, items: {type: string}, description: The prefixes of a token that covered only a part of what the request named.}
        review:
          description: Who has reviewed rows that may match and has kept them.
          type: object
          required: [by, at, rows]
          additionalProperties: false
          properties: {by: {type: string}, at: {type: string, format: date-time}, rows: {type: integer}}
        resolved_by: {$ref: "#/components/schemas/ReceiptID"}
        buckets: {type: array, items: {type: string}}
        caveats: {type: array, items: {type: string}, description: What the auditor could not verify about the buckets.}
        not_covered: {type: array, items: {type: string}}
    Trimmed:
      type: object
      required: [stream, live_from]
      additionalProperties: false
      properties:
        stream: {type: string}
        live_from: {$ref: "#/components/schemas/Position"}
        deleted: {type: boolean}
        purging: {type: boolean, description: The purge is scheduled; an auditor carries it out.}
        receipt: {$ref: "#/components/schemas/ReceiptID"}
        skipped_shards: {type: array, items: {type: integer}, description: The shard of the stream if force took it over.}
        unchanged: {type: boolean, description: The trim found no row to delete.}
    Consumer:
      type: object
      required: [shard, name, cursor, lag]
      additionalProperties: false
      properties:
        shard: {type: integer}
        name: {type: string}
        cursor: {$ref: "#/components/schemas/Seq"}
        lag: {type: integer, minimum: 0}
        stood: {type: boolean}
        clamped: {type: boolean}
    Ack:
      type: object
      additionalProperties: false
      properties:
        seq: {$ref: "#/components/schemas/Seq"}
        token: {$ref: "#/components/schemas/Token"}
    Outage:
      description: Present in a writer's response to /readyz while its database is unavailable.
      type: object
      required: [since, cause, appends_continue, stored_slots, what, next]
      additionalProperties: false
      properties:
        since: {type: string, format: date-time}
        cause: {type: string, enum: [unreachable, no-response, connections, standby]}
        appends_continue: {type: boolean}
        appends_until: {type: string, format: date-time}
        limit: {type: string, enum: [lease, unpublished-bytes, format-level, uploads, not-ready]}
        stored_slots: {type: integer, description: Uploaded segments that the catalog does not have yet.}
        what: {type: string}
        next: {type: string}
    Problem:
      type: object
      required: [status, code, title, request_id]
      additionalProperties: false
      properties:
        status: {type: integer, minimum: 400, maximum: 599}
        code:
          type: string
          enum:
            - ack-overdue
            - backpressure
            - beyond-tip
            - busy
            - cancelled
            - catalog-unavailable
            - chain-closed
            - chain-ended
            - closing
            - condition-failed
            - corrupt
            - cross-origin
            - deleted
            - deletion-protected
            - disk-error
            - disk-full
            - epoch-over
            - fenced
            - forbidden
            - forked
            - group-active
            - halted
            - idempotency-key-reused
            - internal
            - invalid-name
            - invalid-request
            - lease-lost
            - lost
            - no-such-consumer
            - no-such-group
            - no-such-method
            - no-such-receipt
            - no-such-route
            - no-such-rule
            - no-such-stream
            - no-such-topic
            - no-such-transaction
            - not-acceptable
            - not-owner
            - not-ready
            - nothing-to-explain
            - open-transaction
            - path-changed
            - poisoned
            - rate-limited
            - read-only
            - reassigned
            - request-timeout
            - rolled-back
            - sequence
            - store-denied
            - store-unavailable
            - timeout
            - too-large
            - too-many-consumers
            - topic-deleting
            - topic-exists
            - trimmed
            - unauthenticated
            - unchecked-rows
            - unpublished-rows
            - unsupported-encoding
            - unsupported-media-type
        title: {type: string}
        detail: {type: string}
        owner: {type: string}
        first: {$ref: "#/components/schemas/Seq"}
        from:
          description: The position at which to resume, in the format of the from parameter (codes trimmed and deleted, lost after accept-loss, and forked after a restore).
          type: string
          pattern: "^[0-9]+\\.[0-9]+$"
        forked: {$ref: "#/components/schemas/Seq"}
        current:
          description: The stream's last position, or none (condition-failed).
          type: string
        expect: {$ref: "#/components/schemas/Seq"}
        stream: {type: string, description: "If a request to several streams fails, the stream whose error this is."}
        shards: {type: integer, description: "If every append of a request failed, the number of shards."}
        results: {type: array, items: {type: object}, description: "If every append of a request without key_field failed, an object with the error of each."}
        result: {$ref: "#/components/schemas/Erased"}
        value:
          description: The value because of which an erasure is refused (invalid-request).
          type: object
          required: [list, index, reason]
          properties:
            list: {type: string, enum: [contains, keys, where]}
            path: {type: string}
            index: {type: integer, description: Counts from 0.}
            reason: {type: string}
        outage: {$ref: "#/components/schemas/Outage"}
        not_applied:
          description: The request had no effect, because it never reached the shard's owner (lease-lost), exceeded its token's limits (rate-limited), or was held back behind unacknowledged appends (ack-overdue).
          type: boolean
        durable:
          description: The leading rows of a rejected append that were stored anyway (disk-full or backpressure, without a producer or key). Resend only the rest.
          type: object
          required: [rows, epoch, first, last]
          properties:
            rows: {type: integer, minimum: 1}
            epoch: {type: integer}
            first: {$ref: "#/components/schemas/Seq"}
            last: {$ref: "#/components/schemas/Seq"}
        request_id: {type: string}
