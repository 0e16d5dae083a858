package salvage

import (
	"context"
	"fmt"
	"sync"
	"sync/atomic"

	"github.com/strandline/strandline/internal/kafka/stored/partitions"
	"github.com/strandline/strandline/internal/recovery/stranded"
	"github.com/strandline/strandline/internal/streams/namespace"
	"github.com/strandline/strandline/localtier/internal/condition"
	"github.com/strandline/strandline/localtier/internal/producers"
	"github.com/strandline/strandline/localtier/internal/shardenv"
	"github.com/strandline/strandline/segment"
)

// ErrResent makes salvage search the log again. It searches only published rows, so the owner must
// publish its own before it returns this error.
var ErrResent = fmt.Errorf("%w: the client may have resent the rows during the salvage; nothing was appended", condition.ErrMismatch)

// Recent is the table of a shard's own producers.
type Recent interface {
	// Last returns a producer's last append, which may be only queued.
	Last(producer string) (_ segment.Producer, known bool)
	// List returns the last durable append of each recent producer.
	List() []segment.Producer
}

// Guard is the shard owner's side of salvage. It checks the conditions of salvaged appends, and
// recognises the second copy of one. After Begin, it is safe for concurrent use.
type Guard struct {
	env        *shardenv.Env
	recent     Recent
	window     *producers.Window
	partitions *partitions.Shard

	// added rises with each alias. That happens under the shard's append lock, so that Confirm and
	// the append are one step. While it is 0, appends look for none.
	added     atomic.Uint64
	termStart segment.Seq

	mu sync.Mutex
	// sequences has each aliasSequence, and whether its client may have retried the append. One that
	// has not still holds the old position, and learns from a sequence error that its rows have moved.
	sequences map[uint64]bool
}

// NewGuard returns the guard of a shard.
func NewGuard(env *shardenv.Env, recent Recent, window *producers.Window, topics *partitions.Shard) *Guard {
	return &Guard{env: env, recent: recent, window: window, partitions: topics}
}

// Check is what a Guard knows about one append. It starts as zero for an append that salvage did not send.
type Check struct {
	stranded.SalvageRequest
	// aliasesSeen is one more than Guard.added when the append looked for its alias, or 0.
	aliasesSeen uint64
}

// Begin runs before the shard serves.
func (g *Guard) Begin(termStart segment.Seq) {
	g.termStart = termStart
	note := func(table []segment.Producer) {
		for _, p := range table {
			g.note(Producer{ID: p.ID, Sequence: p.Sequence}, true)
		}
	}
	g.window.EachAncestorTable(note)
	note(g.recent.List())
}

// Parse reads the conditions that salvage sends in place of a position, and refuses an append that is
// meant for another owner. The condition of any other producer is always an ordinary one.
func (g *Guard) Parse(producer, ifLast string) (Check, error) {
	if !IsProducer(producer) {
		return Check{SalvageRequest: stranded.SalvageRequest{IfLast: ifLast}}, nil
	}
	request := stranded.ParseSalvageRequest(ifLast)
	current := stranded.OwnerTerm{Epoch: g.env.Chain.Epoch, Term: g.env.Term()}
	if request.Owner != nil && *request.Owner != current {
		return Check{}, fmt.Errorf("%w: shard %d changed its owner during the salvage; nothing was appended", condition.ErrMismatch, g.env.Chain.Shard)
	}
	return Check{SalvageRequest: request}, nil
}

// AliasFor returns the alias under which the rows of an append are stored, or are to be.
func (g *Guard) AliasFor(c *Check, a producers.Attempt) (alias Producer, ok bool) {
	origin := c.Origin
	mayHaveAlias := g.countAliases(c) > 0 || origin != nil
	if !mayHaveAlias || isAlias(a.Producer) {
		return Producer{}, false
	}
	if last, known := g.recent.Last(a.Producer); known {
		repeated := a.Sequence <= last.Sequence
		// Only a client's first append in this term can be the retry of a quarantined one.
		clientHasContinued := origin == nil && last.First >= g.termStart
		if repeated || clientHasContinued {
			return Producer{}, false
		}
	}
	if origin != nil {
		alias = aliasOf(*origin)
	} else {
		alias = aliasOf(attemptOrigin(&a))
	}
	_, stored := g.recent.Last(alias.ID)
	earlier, _ := g.window.AncestorOf(a.Stream, alias.ID)
	hasAlias := stored || earlier != nil
	needsAlias := origin != nil && origin.Aliased
	return alias, hasAlias || needsAlias
}

// FindBatch finds a Kafka batch that a salvage has stored. It returns zero for any other.
func (g *Guard) FindBatch(ctx context.Context, c *Check, a producers.Attempt) (partitions.StoredBatch, error) {
	if !a.Partition.Idempotent() || g.countAliases(c) == 0 {
		return partitions.StoredBatch{}, nil
	}
	return g.partitions.FindSalvaged(ctx, a.Stream, aliasOf(attemptOrigin(&a)).ID)
}

// countAliases also makes Confirm fail if another alias is added.
func (g *Guard) countAliases(c *Check) uint64 {
	seen := g.added.Load()
	c.aliasesSeen = seen + 1
	return seen
}

// CheckUndeleted refuses rows that were stranded from a position on, if a delete or trim covers them.
// Salvage has checked that before sending them, but a delete can come in between.
func (g *Guard) CheckUndeleted(ctx context.Context, stream string, from segment.Token) error {
	_, deleted, err := deletedSince(ctx, g.env.Catalog, stream, from.Pos(), from.Term)
	if err != nil {
		return err
	}
	if deleted {
		return fmt.Errorf("%w: stream %q was deleted or trimmed during the salvage; nothing was appended", condition.ErrMismatch, stream)
	}
	return nil
}

// Confirm decides a race between a salvage and a retry. It fails with partitions.ErrRecheck if the append
// must look for its alias again, and with ErrResent. The caller holds the append lock.
func (g *Guard) Confirm(c *Check) error {
	if c.aliasesSeen != 0 && c.aliasesSeen != g.added.Load()+1 {
		return partitions.ErrRecheck
	}
	o := c.Origin
	if o == nil || !o.Unsent {
		return nil
	}
	last, known := g.recent.Last(namespace.WithoutRequest(o.Producer))
	request := namespace.RequestOf(o.Producer)
	_, requestResent := g.recent.Last(request)
	_, renamed := g.recent.Last(segment.ResumedProducer(o.Producer, o.Sequence))
	reachedSequence := known && partitions.NotAfter(o.Producer, o.Sequence, last.Sequence)
	if renamed || reachedSequence || request != "" && requestResent {
		return ErrResent
	}
	return nil
}

// NoteQueued follows each frame that has a producer. The caller holds the append lock.
func (g *Guard) NoteQueued(p Producer) { g.note(p, false) }

// NoteAnswered follows an append that succeeded under an alias.
func (g *Guard) NoteAnswered(c *Check, alias Producer) {
	if fromClient := c.Origin == nil; fromClient {
		g.note(alias, true)
	}
}

func (g *Guard) note(p Producer, retried bool) {
	if !isAlias(p.ID) {
		return
	}
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.sequences == nil {
		g.sequences = map[uint64]bool{}
	}
	g.sequences[p.Sequence] = g.sequences[p.Sequence] || retried
	g.added.Add(1)
}

// FollowsAlias reports whether p follows a salvaged append, and its client has not resumed under another name.
func (g *Guard) FollowsAlias(p Producer) bool {
	if g.added.Load() == 0 {
		return false
	}
	if _, renamed := g.recent.Last(segment.ResumedProducer(p.ID, p.Sequence)); renamed {
		return false
	}
	g.mu.Lock()
	defer g.mu.Unlock()
	retried, salvaged := g.sequences[aliasSequence(segment.OriginalProducer(p.ID, p.Sequence-1))]
	salvagedKafkaBatch := salvaged && partitions.IsKafkaProducer(p.ID)
	return retried || salvagedKafkaBatch
}
