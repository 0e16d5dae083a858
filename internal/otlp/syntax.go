package otlp

import (
	"iter"

	"go.opentelemetry.io/collector/pdata/plog"
)

// level is a type of message. Each holds any number of the next.
type level int

const (
	requestLevel level = iota
	resourceLevel
	scopeLevel
	recordLevel
)

// message is a request, a resource's logs or a scope's logs, with its children not yet decoded.
type message struct {
	own      []byte // the same message without its children; nil for a request
	children iter.Seq[[]byte]
	atLeast  int    // so many children; 0 only if there are none
	unknown  string // names a field that may hold logs, but is not read
}

// syntax is protobuf or JSON. It takes a body apart, so that pdata decodes one record at a time:
// a whole request takes ten times its size once decoded, and one fault would fail all of it.
type syntax interface {
	// requests yields the requests of a body.
	requests(body []byte) iter.Seq2[[]byte, error]
	// split takes a message above recordLevel.
	split(text []byte, at level) (message, error)
	// wrap appends a request that holds only one message.
	wrap(to, text []byte, at level) []byte
	// survey returns the most messages that a request becomes.
	survey(request []byte) (int, error)
	// unmarshal may change request.
	unmarshal(request []byte) (plog.Logs, error)
	// withoutBadIDs returns a copy of a record without its invalid trace and span IDs, if it has any.
	withoutBadIDs(record []byte) (_ []byte, found bool)
}

// The sizes of IDs, in bytes.
const (
	traceIDBytes = 16
	spanIDBytes  = 8
)
