package sim

import (
	"sort"
	"time"

	"github.com/strandline/strandline/localtier"
	"github.com/strandline/strandline/segment"
)

// model is what the clients know, and the one history that the absorbed slots make.
// Sim.applying guards it.
type model struct {
	rows      uint64
	byPayload map[string]*record
	records   []*record // in order of the attempts
	chains    map[segment.Chain]*history
	streams   map[string]*timeline

	lastAppends map[string]lastAppend // by producer
}

// record is a row that a client tried to append.
type record struct {
	payload string
	stream  string
	machine *machine
	life    int // of the machine's disk

	follows segment.Pos // its condition, if that is a position

	// Only a run with cleaning sets these.
	key       string
	tombstone bool

	attempted time.Time
	ackedAt   time.Time   // of a batch
	batch     *batch      // nil unless it was produced to a topic
	imported  *sourceItem // nil unless it is a record or hole of a source
	entry     *entry      // its latest, in a run with topics
	removed   bool        // an acknowledged delete covers it
	pulled    bool        // by the cursor of a run with transactions

	askedLocal bool // its append asked for ack=local

	acked localtier.Ack // "": nobody was told that it is there
	chain segment.Chain // where it was said to be
	term  segment.Term
	seq   segment.Seq

	inHistory bool
	deleted   bool          // while only a quarantine had it
	destroyed bool          // with both its object and its catalog entry
	mirrored  bool          // a piece has held it
	dropped   bool          // only the mirror had it when the catalog lost commits
	was       bool          // until the catalog was rolled back
	in        segment.Chain // where, and at
	at        segment.Seq
	sum       uint64 // of the row there

	laterLife int // see enterLaterTopic

	erasureState
}

// attemptAs is attempt for a client that draws its acknowledgement.
func (m *model) attemptAs(p *process, ack localtier.Ack, stream string, n, size int) []*record {
	recs := m.attempt(p, stream, n, size)
	p.sim.applying.Lock()
	defer p.sim.applying.Unlock()
	for _, r := range recs {
		r.askedLocal = ack == localtier.AckLocal
	}
	return recs
}

// history is a chain's rows, from seq 1 on.
type history struct {
	rows []pastRow
	// waiting are rows acknowledged as local whose seqs are not absorbed yet.
	waiting map[segment.Seq][]*record
}

type past struct {
	stream string
	sum    uint64 // segment.RowSum
}

// timeline is a stream's rows in order, with the running total of their row sums.
type timeline struct {
	at    []segment.Pos
	chain []segment.Chain
	total []uint64 // total[i]: of the rows before i
}

func newModel() *model {
	return &model{byPayload: map[string]*record{}, chains: map[segment.Chain]*history{}, streams: map[string]*timeline{}, lastAppends: map[string]lastAppend{}}
}

func (m *model) chain(c segment.Chain) *history {
	h := m.chains[c]
	if h == nil {
		h = &history{waiting: map[segment.Seq][]*record{}}
		m.chains[c] = h
	}
	return h
}

func (m *model) stream(name string) *timeline {
	t := m.streams[name]
	if t == nil {
		t = &timeline{total: []uint64{0}}
		m.streams[name] = t
	}
	return t
}

func (t *timeline) add(at segment.Pos, c segment.Chain, sum uint64) {
	t.at, t.chain = append(t.at, at), append(t.chain, c)
	t.total = append(t.total, t.total[len(t.total)-1]+sum)
}

// find is the index of the first row at or after a position.
func (t *timeline) find(at segment.Pos) int {
	return sort.Search(len(t.at), func(i int) bool { return !t.at[i].Less(at) })
}

// span counts the rows from one position to another, inclusive, and adds their sums.
func (t *timeline) span(from, to segment.Pos) (rows uint64, sum uint64) {
	i, j := t.find(from), t.find(to.Next())
	if j <= i {
		return 0, 0
	}
	return uint64(j - i), t.total[j] - t.total[i]
}

// attempt makes rows that a client is about to append.
func (m *model) attempt(p *process, stream string, n, size int) []*record {
	p.sim.applying.Lock()
	defer p.sim.applying.Unlock()
	out := make([]*record, n)
	for i := range out {
		m.rows++
		// The number is of the client's own: two clients may come in either order.
		r := &record{payload: p.sim.cfg.payload(m.rows, size), stream: stream, machine: p.machine, attempted: time.Now()}
		if p.machine != nil { // otherwise the acknowledgement sets both
			r.life = p.machine.life
		}
		m.byPayload[r.payload] = r
		m.records = append(m.records, r)
		out[i] = r
	}
	return out
}

// isSafe reports whether the row's acknowledgement covers the loss of its writer's disk.
func (r *record) isSafe() bool {
	return r.acked == localtier.AckShared || r.acked == localtier.AckMirrored && !r.dropped
}

// position returns where a record is in the history, or was before a rollback.
func (r *record) position() segment.Pos { return segment.Pos{Epoch: r.in.Epoch, Seq: r.at} }
