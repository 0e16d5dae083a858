package exportsource

import (
	"context"
	"encoding/json"
	"iter"

	"github.com/strandline/strandline/segment"
)

// protocolVersion covers the requests, the messages and the fields of a Cursor. A server refuses any other,
// because it would drop the fields that it does not know.
const protocolVersion = 2

// Transport sends a request to Serve, and yields its messages. It ends with an error unless it has yielded
// all of them. A message is valid until the next one is requested.
type Transport func(ctx context.Context, request []byte) iter.Seq2[[]byte, error]

// step is what a request asks for.
type step string

const (
	stepPrepare step = "prepare"
	stepStart   step = "start"
	stepRead    step = "read"
	// stepLosses lists what a refused read has not reached, without any rows.
	stepLosses step = "losses"
)

type request struct {
	Version int   `json:"version"`
	Step    step  `json:"step"`
	Query   Query `json:"query"`
	// Deployment is the one that stepPrepare returned, because another server may get this request.
	Deployment segment.UUID    `json:"deployment,omitzero"`
	Cursor     json.RawMessage `json:"cursor,omitempty"`
	// PageBytes ends a read after rows of about that size. Zero is no limit.
	PageBytes int64 `json:"page_bytes,omitempty"`
}

// A message starts with its kind.
const (
	rowsMessage  = 'r' // rows from Row.Append
	eventMessage = 'e' // an event in JSON
)

// event has one field set.
type event struct {
	Prepared *Prepared     `json:"prepared,omitempty"`
	Start    *Start        `json:"start,omitempty"`
	Stale    []remoteStale `json:"stale,omitempty"`
	Lost     []Loss        `json:"lost,omitempty"`
	Removed  []Removal     `json:"removed,omitempty"`
	// Kafka precedes the first row if the cursor has that field set.
	Kafka    bool      `json:"kafka,omitempty"`
	Progress *progress `json:"progress,omitempty"`
	Page     *pageEnd  `json:"page,omitempty"`
}

// Prepared is a server's view of a query.
type Prepared struct {
	Deployment segment.UUID `json:"deployment"`
	// LimitedTo is the value that Query.LimitedTo must have for the caller's token.
	LimitedTo []string `json:"limited_to,omitempty"`
	// Unpublished is as the result of Source.AwaitUploads.
	Unpublished []segment.Shard `json:"unpublished"`
}

// remoteStale includes the fields that the command's JSON output omits.
type remoteStale struct {
	Stale
	Names     [][]byte `json:"names,omitempty"`
	Continues bool     `json:"inherited,omitempty"`
}

type progress struct {
	Done  uint64 `json:"done"`
	Total uint64 `json:"total"`
}

// pageEnd is the last event of a read. Its cursor includes exactly the rows that were sent.
type pageEnd struct {
	Cursor *Cursor `json:"cursor"`
	Result Result  `json:"result"`
	More   bool    `json:"more,omitempty"`
}
