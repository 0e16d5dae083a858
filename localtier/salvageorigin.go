package localtier

import (
	"context"
	"crypto/sha256"
	"encoding/base64"
	"encoding/binary"
	"fmt"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"

	"github.com/strandline/strandline/internal/state/topic"
	"github.com/strandline/strandline/internal/storage/resumed"
	"github.com/strandline/strandline/segment"
)

// A salvaged append can arrive a second time: from another quarantine, or as its client's retry.
// So salvage tells the owner each append's origin. The owner stores those that can arrive again
// under an alias, a producer derived from the origin, and its producer table finds the second copy.

const (
	aliasPrefix = "salvaged/"
	// originMark separates a salvage condition from the origin.
	originMark = ";"
)

// origin identifies an append by what its client sent.
type origin struct {
	Producer
	sum uint64 // see candidate.sumOf
	// aliased is set for a producer's first and last appends in a quarantine. No others were retried.
	aliased bool
	// unsent makes the owner refuse the rows if the client has reached this sequence.
	unsent bool
}

func (o origin) String() string {
	return fmt.Sprintf("%t,%t,%d,%d,%s", o.aliased, o.unsent, o.sum, o.Sequence, o.ID)
}

func parseOrigin(text string) (o origin, ok bool) {
	f := strings.SplitN(text, ",", 5)
	if len(f) < 5 {
		return o, false
	}
	o.aliased, o.unsent, o.ID = f[0] == "true", f[1] == "true", f[4]
	o.sum, _ = strconv.ParseUint(f[2], 10, 64) // the comparison below finds any error
	o.Sequence, _ = strconv.ParseUint(f[3], 10, 64)
	return o, o.ID != "" && o.String() == text
}

func isAlias(producer string) bool { return strings.HasPrefix(producer, aliasPrefix) }

func (o origin) alias() Producer {
	if isAlias(o.ID) { // a salvage that was itself quarantined
		return o.Producer
	}
	sum := sha256.Sum256(fmt.Appendf(nil, "%d,%d,%s", o.sum, o.Sequence, o.ID))
	return Producer{ID: aliasPrefix + base64.RawURLEncoding.EncodeToString(sum[:16]), Sequence: aliasSequence(o.ID, o.Sequence)}
}

// aliasSequence does not depend on the rows, so any owner can tell that the client's next append leaves no gap.
func aliasSequence(producer string, sequence uint64) uint64 {
	sum := sha256.Sum256(fmt.Appendf(nil, "%d,%s", sequence, producer))
	return binary.LittleEndian.Uint64(sum[:])>>2 + 1
}

// ownOrigin returns the origin that salvage would give a client's request.
func (q *request) ownOrigin() origin {
	rows, c := q.rows, candidate{stamped: make([]bool, len(q.rows))}
	kafka := isBatchProducer(q.Producer.ID)
	for i := range rows {
		c.stamped[i] = kafka || q.Keyed || rows[i].Time == q.noTime()
	}
	if q.partition != nil {
		rows = q.partition.stored(rows)
	}
	o := origin{sum: c.sumOf(&segment.Batch{Stream: q.stream, Rows: rows})}
	o.ID, o.Sequence = resumed.Original(q.Producer.ID, q.Producer.Sequence)
	return o
}

// takeOrigin moves the origin out of a salvage's condition.
func (q *request) takeOrigin() {
	if condition, text, found := strings.Cut(q.IfLast, originMark); found && isSalvage(q.Producer) {
		if o, ok := parseOrigin(text); ok {
			q.IfLast, q.origin = condition, &o
		}
	}
}

// aliases is a shard's state for them.
type aliases struct {
	// added rises, under the number lock, with each alias. While it is 0, appends look for none.
	added     atomic.Uint64
	termStart segment.Seq

	mu sync.Mutex
	// sequences has each aliasSequence, and whether its client may have retried the append. One that
	// has not still holds the old position, and learns from ErrSequence that its rows have moved.
	sequences map[uint64]bool
}

// findAliases runs before the shard serves.
func (s *shardLog) findAliases() {
	s.aliases.termStart = s.wal.State().Next
	note := func(table []segment.Producer) {
		for _, p := range table {
			s.aliases.note(Producer{ID: p.ID, Sequence: p.Sequence}, true)
		}
	}
	for _, epoch := range s.ancestors {
		for _, c := range epoch.chains {
			note(c.table.List())
		}
	}
	s.carried.mu.Lock()
	defer s.carried.mu.Unlock()
	note(s.carried.listProducers())
}

// followsAlias reports whether p follows a salvaged append, and its client has not resumed under another name.
func (s *shardLog) followsAlias(p Producer) bool {
	a := &s.aliases
	if a.added.Load() == 0 {
		return false
	}
	_, renamed, _ := s.carried.producer(resumed.Name(p.ID, p.Sequence))
	a.mu.Lock()
	defer a.mu.Unlock()
	retried, salvaged := a.sequences[aliasSequence(resumed.Original(p.ID, p.Sequence-1))]
	return !renamed && (retried || salvaged && isBatchProducer(p.ID))
}

// note follows an append by any producer.
func (a *aliases) note(p Producer, retried bool) {
	if !isAlias(p.ID) {
		return
	}
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.sequences == nil {
		a.sequences = map[uint64]bool{}
	}
	a.sequences[p.Sequence] = a.sequences[p.Sequence] || retried
	a.added.Add(1)
}

// appendAsAlias handles a request whose rows are stored under an alias, or are to be. The zero
// Result leaves it to its own producer.
func (s *shardLog) appendAsAlias(ctx context.Context, q *request) (Result, error) {
	seen := s.aliases.added.Load()
	if q.aliasesSeen = seen + 1; seen == 0 && q.origin == nil || isAlias(q.Producer.ID) {
		return Result{}, nil
	}
	// Only a client's first append in this term can be the retry of a quarantined one.
	last, known, _ := s.carried.producer(q.Producer.ID)
	if known && (q.Producer.Sequence <= last.Sequence || q.origin == nil && last.First >= s.aliases.termStart) {
		return Result{}, nil
	}
	alias := *q
	if alias.Keyed = true; q.origin != nil {
		alias.Producer = q.origin.alias()
	} else {
		alias.Producer = q.ownOrigin().alias()
	}
	_, stored, _ := s.carried.producer(alias.Producer.ID)
	if earlier, _ := s.ancestorOf(&alias); !stored && earlier == nil && (q.origin == nil || !q.origin.aliased) {
		return Result{}, nil
	}
	res, err := s.appendAs(ctx, &alias)
	if err == nil && q.origin == nil {
		s.aliases.note(alias.Producer, true)
	}
	return res, err
}

// salvagedBatch responds to a Kafka batch that a salvage has stored. It returns zero for any other.
func (s *shardLog) salvagedBatch(ctx context.Context, q *request) (placement, error) {
	seen := s.aliases.added.Load()
	if q.partition.producer == nil {
		return placement{}, nil
	}
	if q.aliasesSeen = seen + 1; seen == 0 {
		return placement{}, nil
	}
	alias := *q
	alias.Producer = q.ownOrigin().alias()
	stored, found := s.lastBatchOf(&alias)
	if !found {
		return placement{}, nil
	}
	if err := s.awaitBatch(ctx, &stored); err != nil {
		return placement{}, err
	}
	rows, err := s.readRows(ctx, q.stream, stored.at, 1)
	if err != nil {
		return placement{}, fmt.Errorf("read the salvaged records that a producer retries: %w", err)
	}
	first := topic.Record{Offset: -1, Time: topic.NoTimestamp} // if they are deleted
	if len(rows) > 0 {
		first, _ = topic.FromRow(rows[0])
	}
	return s.repeatedBatch(q, storedBatch{stored.at, first.Offset, first.Time}), nil
}

// batchFollowsAlias is followsAlias for a Kafka batch. last is the producer's sequence in the table.
func (s *shardLog) batchFollowsAlias(q *request, last uint64) bool {
	start := sequenceAfter(q.partition.producer, 0)
	return last != start && notAfter(q.Producer.ID, last, start) && s.followsAlias(Producer{ID: q.Producer.ID, Sequence: start + 1})
}

// errResent makes salvage search the log again.
var errResent = fmt.Errorf("%w: the client may have resent the rows during the salvage; nothing was appended", ErrCondition)

// checkOrigin decides a race between a salvage and a retry. The number lock is held.
func (s *shardLog) checkOrigin(q *request) error {
	if q.aliasesSeen != 0 && q.aliasesSeen != s.aliases.added.Load()+1 {
		return errTaken
	}
	if o := q.origin; o != nil && o.unsent {
		last, known, _ := s.carried.producer(o.ID)
		_, renamed, _ := s.carried.producer(resumed.Name(o.ID, o.Sequence))
		if renamed || known && notAfter(o.ID, o.Sequence, last.Sequence) {
			return errResent
		}
	}
	return nil
}
