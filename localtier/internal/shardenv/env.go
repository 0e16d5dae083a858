package shardenv

import (
	"errors"
	"log/slog"
	"time"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/absorb"
	"github.com/strandline/strandline/internal/base/latency"
	"github.com/strandline/strandline/internal/mirror/mirrortable"
	"github.com/strandline/strandline/internal/recovery/stranded"
	"github.com/strandline/strandline/internal/recovery/witness"
	"github.com/strandline/strandline/localtier/wal"
	"github.com/strandline/strandline/objstore"
	"github.com/strandline/strandline/segment"
)

// Env is a shard's identity and dependencies. It is read-only.
type Env struct {
	Chain   segment.Chain
	Shards  uint32 // of the chain's epoch
	Dir     string
	Address string // of the writer

	FS          wal.FS
	Catalog     catalog.Catalog
	MirrorTable mirrortable.Store
	Bucket      absorb.Bucket
	Classes     objstore.Classes
	Witness     *witness.Witness
	Logger      *slog.Logger
	Now         func() time.Time
	Delays      func() latency.Delays

	// The results of these change while the shard opens, and are fixed once it serves. They take no lock.
	WAL   func() *wal.Log // returns nil while no directory is open
	Owner func() segment.UUID
	Term  func() segment.Term
}

// Holder identifies the current term in the catalog's records.
func (e *Env) Holder() stranded.Holder {
	return stranded.Holder{Epoch: e.Chain.Epoch, Shard: e.Chain.Shard, Writer: e.Owner(), Address: e.Address, Term: e.Term()}
}

// ErrInvalid is localtier.ErrInvalid.
var ErrInvalid = errors.New("invalid request")
