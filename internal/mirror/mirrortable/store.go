package mirrortable

import (
	"context"
	"errors"
	"time"

	"github.com/strandline/strandline/segment"
)

var (
	// ErrVacuumBlocked means that the database has to keep too many deleted pieces.
	ErrVacuumBlocked = errors.New("PostgreSQL cannot vacuum the mirror table, so mirrored appends wait for the bucket")
	// ErrUnsupported means that the catalog cannot have a mirror.
	ErrUnsupported = errors.New("mirroring needs a PostgreSQL catalog")
)

// Mode is what a process has learned about mirroring from its catalog calls.
type Mode int32

// The modes. A process never returns to Unused.
const (
	Unused   Mode = iota // no call has found it enabled
	Enabled              // the latest call found it enabled, perhaps draining
	Disabled             // an earlier call found it enabled, and the latest did not
)

// Outcome is what Append did with one chain's pieces.
type Outcome int

// The outcomes.
const (
	Busy   Outcome = iota // the gate was locked and nothing was stored; send them again
	Closed                // the gate is not open for their term, and nothing was stored
	Stored                // each piece is stored, or its segment is absorbed
)

// Store is a catalog's mirror. It is safe for concurrent use, and honours catalog.Within. Every
// change is durable on return and may be repeated after catalog.ErrAmbiguous. While mirroring is
// off, it reads as empty, Append and RegisterKey return catalog.ErrMirrorOff, and other changes to pieces and keys do nothing.
type Store interface {
	// Known makes no request. If it returns Unused after another call of the same catalog has
	// returned, no row was mirrored when that call began.
	Known() Mode

	// Append stores pieces of any number of chains in one commit. They are in cursor order and
	// name one key, and those of one chain have one term. It never waits for a gate. It skips
	// pieces that exist, and those whose Base is before the gate's NextSeq. It stores nothing if
	// it returns catalog.ErrMirrorKeyRetired. Only an open gate refuses a key, so that writers do not keep
	// creating keys while the mirror drains.
	Append(ctx context.Context, pieces []Piece) (map[segment.Chain]Outcome, error)
	// CheckVacuum returns ErrVacuumBlocked while an old snapshot keeps more than limit bytes that this
	// process has appended, or while deleted pieces have made the table grow by that much. It rarely
	// makes a request, so it can precede every Append. After each half of limit it also frees the
	// space of deleted pieces, in the background.
	CheckVacuum(ctx context.Context, limit int64) error
	// Read returns at least one piece if any matches.
	Read(ctx context.Context, q Query) (Page, error)
	// Extents sums up a chain's pieces by segment, in order.
	Extents(ctx context.Context, c segment.Chain) ([]Extent, error)
	// Discard closes a chain's gate, and deletes its pieces whose Next is above from.
	Discard(ctx context.Context, c segment.Chain, from segment.Seq) error
	// AckConsumer moves a shard consumer's cursor in its chain's row, as catalog.MoveMirroredCursor decides. It stands in
	// for the pieces of a segment without rows, which no takeover publishes.
	AckConsumer(ctx context.Context, c segment.Chain, term segment.Term, k segment.Consumer) error
	Status(ctx context.Context) (Status, error)

	// RegisterKey lets pieces name a key. It returns catalog.ErrMirrorKeyRetired if the key is retired or revoked.
	RegisterKey(ctx context.Context, id KeyID) error
	// RevokeKeys makes Append refuse these keys, even while pieces name them. It registers unknown
	// keys as revoked. Writers then create new keys.
	RevokeKeys(ctx context.Context, ids []KeyID) error
	// RetireKeys retires each key that no piece names, if it is revoked or at least this old.
	RetireKeys(ctx context.Context, age time.Duration) error
	// ForgetKey removes a retired key's record. It leaves any other key alone.
	ForgetKey(ctx context.Context, id KeyID) error

	// Enable turns mirroring on, or ends draining. From then on, builds without a mirror cannot use
	// the catalog. Each gate opens with its chain's next slot.
	Enable(ctx context.Context) error
	// Drain closes all gates and keeps them closed.
	Drain(ctx context.Context) error
	// Disable turns mirroring off. It returns catalog.ErrConflict unless the mirror is draining
	// and has no mirrored rows or keys left.
	Disable(ctx context.Context) error
}
