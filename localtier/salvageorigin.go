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

	"github.com/strandline/strandline/internal/kafka/stored/partitions"
	"github.com/strandline/strandline/internal/recovery/stranded"
	"github.com/strandline/strandline/internal/streams/namespace"
	"github.com/strandline/strandline/localtier/internal/producers"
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
	producer := namespace.WithoutRequest(o.Producer) // a retry need not share an entry as the first attempt did
	sum := sha256.Sum256(fmt.Appendf(nil, "%d,%d,%s", o.Sum, o.Sequence, producer))
	return Producer{ID: aliasPrefix + base64.RawURLEncoding.EncodeToString(sum[:16]), Sequence: aliasSequence(producer, o.Sequence)}
}

// aliasSequence does not depend on the rows, so any owner can tell that the client's next append leaves no gap.
func aliasSequence(producer string, sequence uint64) uint64 {
	sum := sha256.Sum256(fmt.Appendf(nil, "%d,%s", sequence, producer))
	return binary.LittleEndian.Uint64(sum[:])>>2 + 1
}

// origin identifies a quarantined frame that has a producer.
func (f *leftFrame) origin() stranded.SalvageOrigin {
	producer, sequence := segment.OriginalProducer(f.Producer, f.Sequence)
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
	o.Producer, o.Sequence = segment.OriginalProducer(q.Producer.ID, q.Producer.Sequence)
	return o
}

// salvageAliases recognises the second copy of a salvaged append. After begin, it is safe for concurrent use.
type salvageAliases struct {
	carried    *carried
	producers  *producers.Window
	partitions *partitions.Shard

	// added rises with each alias. That happens under the shard's number lock, so that checkOrigin and
	// the append are one step. While it is 0, appends look for none.
	added     atomic.Uint64
	termStart segment.Seq

	mu sync.Mutex
	// sequences has each aliasSequence, and whether its client may have retried the append. One that
	// has not still holds the old position, and learns from ErrSequence that its rows have moved.
	sequences map[uint64]bool
}

// begin runs before the shard serves.
func (a *salvageAliases) begin(termStart segment.Seq) {
	a.termStart = termStart
	note := func(table []segment.Producer) {
		for _, p := range table {
			a.note(Producer{ID: p.ID, Sequence: p.Sequence}, true)
		}
	}
	a.producers.EachAncestorTable(note)
	a.carried.mu.Lock()
	defer a.carried.mu.Unlock()
	note(a.carried.listProducers())
}

// followsAlias reports whether p follows a salvaged append, and its client has not resumed under another name.
func (a *salvageAliases) followsAlias(p Producer) bool {
	if a.added.Load() == 0 {
		return false
	}
	_, renamed, _ := a.carried.producer(segment.ResumedProducer(p.ID, p.Sequence))
	if renamed {
		return false
	}
	a.mu.Lock()
	defer a.mu.Unlock()
	retried, salvaged := a.sequences[aliasSequence(segment.OriginalProducer(p.ID, p.Sequence-1))]
	salvagedKafkaBatch := salvaged && partitions.IsKafkaProducer(p.ID)
	return retried || salvagedKafkaBatch
}

// note follows an append by any producer.
func (a *salvageAliases) note(p Producer, retried bool) {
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

// aliasFor returns the alias under which the rows of a request are stored, or are to be.
func (a *salvageAliases) aliasFor(q *request) (alias Producer, ok bool) {
	origin := q.salvage.Origin
	seen := a.added.Load()
	q.aliasesSeen = seen + 1
	mayHaveAlias := seen > 0 || origin != nil
	if !mayHaveAlias || isAlias(q.Producer.ID) {
		return Producer{}, false
	}
	if last, known, _ := a.carried.producer(q.Producer.ID); known {
		repeated := q.Producer.Sequence <= last.Sequence
		// Only a client's first append in this term can be the retry of a quarantined one.
		clientHasContinued := origin == nil && last.First >= a.termStart
		if repeated || clientHasContinued {
			return Producer{}, false
		}
	}
	if origin != nil {
		alias = aliasOf(*origin)
	} else {
		alias = aliasOf(q.ownOrigin())
	}
	_, stored, _ := a.carried.producer(alias.ID)
	earlier, _ := a.producers.AncestorOf(q.stream, alias.ID)
	hasAlias := stored || earlier != nil
	needsAlias := origin != nil && origin.Aliased
	return alias, hasAlias || needsAlias
}

// appendAsAlias handles a request whose rows are stored under an alias, or are to be. The zero
// Result leaves it to its own producer.
func (s *shardLog) appendAsAlias(ctx context.Context, q *request) (Result, error) {
	producer, ok := s.aliases.aliasFor(q)
	if !ok {
		return Result{}, nil
	}
	alias := *q
	alias.Producer, alias.Keyed, alias.Request = producer, true, ""
	res, err := s.appendAs(ctx, &alias)
	if err != nil {
		return res, err
	}
	if q.salvage.Origin == nil {
		s.aliases.note(alias.Producer, true)
	}
	return res, nil
}

// salvagedBatch finds a Kafka batch that a salvage has stored. It returns zero for any other.
func (a *salvageAliases) salvagedBatch(ctx context.Context, q *request) (partitions.StoredBatch, error) {
	if !q.partition.Idempotent() {
		return partitions.StoredBatch{}, nil
	}
	seen := a.added.Load()
	q.aliasesSeen = seen + 1
	if seen == 0 {
		return partitions.StoredBatch{}, nil
	}
	return a.partitions.FindSalvaged(ctx, q.stream, aliasOf(q.ownOrigin()).ID)
}

// errResent makes salvage search the log again.
var errResent = fmt.Errorf("%w: the client may have resent the rows during the salvage; nothing was appended", ErrCondition)

// checkOrigin decides a race between a salvage and a retry. The number lock is held.
func (a *salvageAliases) checkOrigin(q *request) error {
	if q.aliasesSeen != 0 && q.aliasesSeen != a.added.Load()+1 {
		return errTaken
	}
	o := q.salvage.Origin
	if o == nil || !o.Unsent {
		return nil
	}
	last, known, _ := a.carried.producer(namespace.WithoutRequest(o.Producer))
	request := namespace.RequestOf(o.Producer)
	_, requestResent, _ := a.carried.producer(request)
	_, renamed, _ := a.carried.producer(segment.ResumedProducer(o.Producer, o.Sequence))
	reachedSequence := known && partitions.NotAfter(o.Producer, o.Sequence, last.Sequence)
	if renamed || reachedSequence || request != "" && requestResent {
		return errResent
	}
	return nil
}
