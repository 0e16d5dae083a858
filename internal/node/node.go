package node

import (
	"cmp"
	"errors"
	"log/slog"
	"path/filepath"
	"slices"
	"time"

	"github.com/google/uuid"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/base/advice"
	"github.com/strandline/strandline/internal/mirror/acklevel"
	"github.com/strandline/strandline/internal/recovery/witness"
	"github.com/strandline/strandline/internal/server/memlimit"
	"github.com/strandline/strandline/localtier"
	"github.com/strandline/strandline/localtier/wal"
	"github.com/strandline/strandline/objstore"
	"github.com/strandline/strandline/segment"
)

// WriterDir holds the segments, below --dir.
const WriterDir = "writer"

// Node is an opened deployment. Set its fields before sharing it between goroutines.
type Node struct {
	Catalog catalog.Catalog
	Direct  catalog.Catalog // without wrappers: its calls are not guarded, journaled or timed
	Classes objstore.Classes
	Reads   objstore.Classes // for cold reads: the same buckets, perhaps through the object cache
	Dir     string           // empty if the process has no data directory

	// Credentials are those of the buckets that OpenBuckets opens. They may be nil.
	Credentials Credentials

	// Layout decides the default acknowledgement. Open derives it from the URLs.
	Layout acklevel.Layout

	// Deployment is the ID that the catalog and the buckets share. Only Open sets it.
	Deployment segment.UUID

	// Indexed means that Catalog was built from a snapshot. The deployment may have later rows.
	Indexed bool
	// AsOf is when the listing of a snapshot began. It is zero for a live catalog.
	AsOf time.Time

	// Witness guards the reads of Catalog. Only Open sets it.
	Witness *witness.Guard

	Logger *slog.Logger     // nil discards
	Now    func() time.Time // nil is time.Now
	NewID  func() string    // names auditors and their jobs; nil generates UUIDs
	// Poll, if set, replaces EpochEvery and DrainEvery.
	Poll time.Duration

	heap        memlimit.Heap // set by Open
	opening     *Opening      // likewise
	partial     bool
	standsIn    bool // see StandIn
	closers     []func() error
	unverified  []*unverified   // see BucketsVerified
	overlapping []*runningCheck // see Config.OverlapCheck
	prefetching []*prefetcher   // see Config.Stream

	// Only a writer has these; see deferChecks.
	lastUsed      lastUsed
	deferred      []*away
	producerCache string
	unmirroredAck acklevel.Level // see BootstrapWriter
}

// OnClose registers a function for Close, which calls them in reverse order.
func (n *Node) OnClose(f func() error) { n.closers = append(n.closers, f) }

// Close releases the catalog, the buckets and everything registered with OnClose.
func (n *Node) Close() error {
	var errs []error
	for _, f := range slices.Backward(n.closers) {
		errs = append(errs, f())
	}
	return errors.Join(errs...)
}

// Stores are all Stores of a tier, each once.
func (n *Node) Stores() (all []*objstore.Store) {
	for _, classes := range []objstore.Classes{n.Classes, n.Reads} {
		for _, set := range classes {
			for _, s := range set {
				if !slices.Contains(all, s) {
					all = append(all, s)
				}
			}
		}
	}
	return all
}

// WriterOptions returns the options of a default writer that owns all shards of an epoch.
func (n *Node) WriterOptions(top catalog.Topology) localtier.Options {
	return localtier.Options{
		Dir: filepath.Join(n.Dir, WriterDir), Catalog: n.Catalog, Classes: n.Classes, Topology: top, Logger: n.Logger, Now: n.Now,
		Config: n.heap.Writer(localtier.Config{WAL: wal.Config{FullFsync: true}, MirrorRate: MirrorRate}, top.Shards), ProducerCache: n.producerCache,
		UnmirroredAck: localtier.Ack(cmp.Or(n.unmirroredAck, n.Layout.Ack())),
	}
}

func (n *Node) log() *slog.Logger {
	if n.Logger == nil {
		return slog.New(slog.DiscardHandler)
	}
	return n.Logger
}

func (n *Node) now() time.Time {
	if n.Now == nil {
		return time.Now()
	}
	return n.Now()
}

func (n *Node) newID() string {
	if n.NewID == nil {
		return uuid.NewString()
	}
	return n.NewID()
}

// UsageError reports an invalid setting, which it names by its command-line flag.
type UsageError struct{ error }

func (e *UsageError) Unwrap() error { return e.error }

// Usagef formats a UsageError.
func Usagef(format string, args ...any) error { return &UsageError{advice.Errorf(format, args...)} }
