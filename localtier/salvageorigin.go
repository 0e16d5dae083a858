package localtier

import (
	"context"
	"crypto/sha256"
	"encoding/base64"
	"encoding/binary"
	"fmt"
	"strings"
	"sync"
	"sync/atomic"

	"github.com/strandline/strandline/internal/core/partitions"
	"github.com/strandline/strandline/internal/state/stranded"
	"github.com/strandline/strandline/internal/storage/resumed"
	"github.com/strandline/strandline/segment"
)

// A salvaged append can arrive a second time: from another quarantine, or as its client's retry.
// So salvage tells the owner each append's origin. The owner stores those that can arrive again
// under an alias, a producer derived from the origin, and its producer table finds the second copy.

const aliasPrefix = "salvaged/"

func isAlias(producer string) bool { return strings.HasPrefix(producer, aliasPrefix) }

// aliasOf returns the producer under which all copies of an append are stored.
func aliasOf(o stranded.SalvageOrigin) Producer {
	if isAlias(o.Producer) { // a salvage that was itself quarantined
		return Producer{ID: o.Producer, Sequence: o.Sequence}
	}
	sum := sha256.Sum256(fmt.Appendf(nil, "%d,%d,%s", o.Sum, o.Sequence, o.Producer))
	return Producer{ID: aliasPrefix + base64.RawURLEncoding.EncodeToString(sum[:16]), Sequence: aliasSequence(o.Producer, o.Sequence)}
}

// aliasSequence does not depend on the rows, so any owner can tell that the client's next append leaves no gap.
func aliasSequence(producer string, sequence uint64) uint64 {
	sum := sha256.Sum256(fmt.Appendf(nil, "%d,%s", sequence, producer))
	return binary.LittleEndian.Uint64(sum[:])>>2 + 1
}

// origin identifies a quarantined frame that has a producer.
func (f *leftFrame) origin() stranded.SalvageOrigin {
	producer, sequence := resumed.Original(f.Producer, f.Sequence)
	return stranded.SalvageOrigin{Producer: producer, Sequence: sequence, Sum: newCandidate(f, sequence).sum}
}

// ownOrigin returns the origin that salvage would give a client's request.
func (q *request) ownOrigin() stranded.SalvageOrigin {
	rows, c := q.rows, candidate{stamped: make([]bool, len(q.rows))}
	kafka := partitions.IsKafkaProducer(q.Producer.ID)
	for i := range rows {
		c.stamped[i] = kafka || q.Keyed || rows[i].Time == q.noTime()
	}
	if q.partition != nil {
		rows = q.partition.Stored(rows)
	}
	o := stranded.SalvageOrigin{Sum: c.sumOf(&segment.Batch{Stream: q.stream, Rows: rows})}
	o.Producer, o.Sequence = resumed.Original(q.Producer.ID, q.Producer.Sequence)
	return o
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
	s.producers.EachAncestorTable(note)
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
	if renamed {
		return false
	}
	a.mu.Lock()
	defer a.mu.Unlock()
	retried, salvaged := a.sequences[aliasSequence(resumed.Original(p.ID, p.Sequence-1))]
	salvagedKafkaBatch := salvaged && partitions.IsKafkaProducer(p.ID)
	return retried || salvagedKafkaBatch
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
	origin := q.salvage.Origin
	seen := s.aliases.added.Load()
	q.aliasesSeen = seen + 1
	mayHaveAlias := seen > 0 || origin != nil
	if !mayHaveAlias || isAlias(q.Producer.ID) {
		return Result{}, nil
	}
	if last, known, _ := s.carried.producer(q.Producer.ID); known {
		repeated := q.Producer.Sequence <= last.Sequence
		// Only a client's first append in this term can be the retry of a quarantined one.
		clientHasContinued := origin == nil && last.First >= s.aliases.termStart
		if repeated || clientHasContinued {
			return Result{}, nil
		}
	}
	alias := *q
	alias.Keyed = true
	if origin != nil {
		alias.Producer = aliasOf(*origin)
	} else {
		alias.Producer = aliasOf(q.ownOrigin())
	}
	_, stored, _ := s.carried.producer(alias.Producer.ID)
	earlier, _ := s.producers.AncestorOf(q.stream, alias.Producer.ID)
	hasAlias := stored || earlier != nil
	needsAlias := origin != nil && origin.Aliased
	if !hasAlias && !needsAlias {
		return Result{}, nil
	}
	res, err := s.appendAs(ctx, &alias)
	if err != nil {
		return res, err
	}
	if origin == nil {
		s.aliases.note(alias.Producer, true)
	}
	return res, nil
}

// salvagedBatch finds a Kafka batch that a salvage has stored. It returns zero for any other.
func (s *shardLog) salvagedBatch(ctx context.Context, q *request) (partitions.StoredBatch, error) {
	if !q.partition.Idempotent() {
		return partitions.StoredBatch{}, nil
	}
	seen := s.aliases.added.Load()
	if q.aliasesSeen = seen + 1; seen == 0 {
		return partitions.StoredBatch{}, nil
	}
	return s.partitions.FindSalvaged(ctx, q.stream, aliasOf(q.ownOrigin()).ID)
}

// errResent makes salvage search the log again.
var errResent = fmt.Errorf("%w: the client may have resent the rows during the salvage; nothing was appended", ErrCondition)

// checkOrigin decides a race between a salvage and a retry. The number lock is held.
func (s *shardLog) checkOrigin(q *request) error {
	if q.aliasesSeen != 0 && q.aliasesSeen != s.aliases.added.Load()+1 {
		return errTaken
	}
	o := q.salvage.Origin
	if o == nil || !o.Unsent {
		return nil
	}
	last, known, _ := s.carried.producer(o.Producer)
	_, renamed, _ := s.carried.producer(resumed.Name(o.Producer, o.Sequence))
	reachedSequence := known && partitions.NotAfter(o.Producer, o.Sequence, last.Sequence)
	if renamed || reachedSequence {
		return errResent
	}
	return nil
}
