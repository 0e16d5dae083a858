package client

import (
	"errors"
	"iter"

	"github.com/strandline/strandline/internal/streams/producerpool"
	"github.com/strandline/strandline/segment"
)

// pendingAppend is one stream's rows on their way through a queue. Once it has left its lane, it
// belongs to its request until that finishes it.
type pendingAppend struct {
	stream   string
	options  *AppendOptions
	rows     []segment.Row
	bytes    int      // of the rows' payloads and transaction IDs
	measured bodySize // see size

	// An append has either a caller, or the parts that a request has merged into it.
	caller *caller
	parts  []*pendingAppend

	source   producerSource
	producer producer // without a name, the append has none yet or needs none
	later    bool     // the attempt asks to be confirmed later

	result      Appended
	unconfirmed bool     // the result is not acknowledged yet
	refusal     *Problem // of this append alone, in the last attempt
	uncertain   bool     // an attempt may have stored the rows
	err         error    // that its request has finished it with

	// The fields below belong to a MultiAppender.
	ofStream      *producer
	firstOfStream bool
	owner         string // of its shard, if known; a planned request has one owner
}

// producer also remembers its last acknowledged append, if that is watched for loss.
type producer = producerpool.Producer[previousAppend]

// producerSource is who makes an append safe to retry.
type producerSource uint8

const (
	fromCaller   producerSource = iota // a Key or Producer in the options, or none for AtMostOnce
	fromPool                           // the client's pool, or a new key; see queue.sendNow
	fromAppender                       // the stream's producer in an Appender or MultiAppender
	fromRequest                        // a one-time producer; see multiproducers.go
)

func (p *pendingAppend) hasResult() bool    { return p.result.Last != 0 }
func (p *pendingAppend) acknowledged() bool { return p.hasResult() && !p.unconfirmed }

// succeed records a server's result.
func (p *pendingAppend) succeed(got Appended, unconfirmed bool) {
	got.Stream = p.stream
	got.Repeated = got.Repeated && p.options.ReportRepeat && !p.uncertain
	p.result, p.unconfirmed, p.refusal = got, unconfirmed, nil
}

// mustResume reports whether err refuses the append because the shard expects an earlier sequence
// of a producer that the client chose. An append that is confirmed later keeps its producer, because
// its missing predecessor was not acknowledged and is sent again.
func (p *pendingAppend) mustResume(err error) bool {
	if p.source == fromCaller || p.later {
		return false
	}
	refusal, refused := errors.AsType[*Problem](err)
	return refused && errors.Is(refusal, ErrSequence) && refusal.Expect != nil && *refusal.Expect < p.producer.Sequence
}

// calls yields the appends that callers wait for: the parts of a merged append, or else p itself.
func (p *pendingAppend) calls() iter.Seq[*pendingAppend] {
	return func(yield func(*pendingAppend) bool) {
		if p.parts == nil {
			yield(p)
			return
		}
		for _, part := range p.parts {
			if !yield(part) {
				return
			}
		}
	}
}

// byShard groups appends by shard, and keeps their order.
func byShard(appends []*pendingAppend, shards uint32) (groups [][]*pendingAppend) {
	position := map[segment.Shard]int{}
	for _, p := range appends {
		shard := segment.ShardOf(p.stream, shards)
		i, seen := position[shard]
		if !seen {
			i, groups = len(groups), append(groups, nil)
			position[shard] = i
		}
		groups[i] = append(groups[i], p)
	}
	return groups
}

const (
	// multiStreams is the server's limit for one request.
	multiStreams = 1000
	// headerCost is a stream's header line without the name.
	headerCost = 128
	// lineCost keeps a request of plain lines to half the server's row limit.
	lineCost = 8
	// envelopeCost is the most that an envelope adds to its fields in base64.
	envelopeCost = 128
)

// bodySize bounds a body in both encodings, because one row that needs an envelope decides for all.
type bodySize struct {
	asLines, asEnvelopes int
	needsEnvelopes       bool
}

// size is the append's share of a multi-stream request. It is kept, because measuring reads every payload.
func (p *pendingAppend) size() bodySize {
	if p.measured == (bodySize{}) {
		header := headerCost + 2*(len(p.stream)+len(p.options.Producer)+len(p.options.IfLast))
		p.measured = bodySize{
			asLines:        header + p.bytes + lineCost*len(p.rows),
			asEnvelopes:    header + p.bytes*4/3 + envelopeCost*len(p.rows),
			needsEnvelopes: p.options.ExactTimes || !allRaw(p.rows),
		}
	}
	return p.measured
}

// dataBytes counts payloads and transaction IDs.
func dataBytes(rows []segment.Row) (n int) {
	for i := range rows {
		n += len(rows[i].Payload) + len(rows[i].Txn)
	}
	return n
}

func (s bodySize) plus(t bodySize) bodySize {
	return bodySize{s.asLines + t.asLines, s.asEnvelopes + t.asEnvelopes, s.needsEnvelopes || t.needsEnvelopes}
}

func (s bodySize) bytes() int {
	if s.needsEnvelopes {
		return s.asEnvelopes
	}
	return s.asLines
}
