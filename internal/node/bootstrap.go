package node

import (
	"cmp"
	"context"
	"errors"
	"time"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/base/printable"
	"github.com/strandline/strandline/internal/base/wakeup"
	"github.com/strandline/strandline/internal/catalog/formatlevel"
	"github.com/strandline/strandline/internal/mirror/acklevel"
	"github.com/strandline/strandline/internal/recovery/check"
	"github.com/strandline/strandline/localtier"
	"github.com/strandline/strandline/objstore"
	"github.com/strandline/strandline/segment"
)

// BootstrapTimeout is how long an auditor waits for a deployment: it is often started
// together with the first writer, which has to prove the bucket before it founds anything.
// A path that is wrong ends in the same error, only later, and the log says so at once.
const (
	BootstrapTimeout = 30 * time.Second
	BootstrapPoll    = 250 * time.Millisecond
)

// OpenWhenCreated opens a deployment that somebody else is founding at this moment.
func OpenWhenCreated(ctx context.Context, cfg Config, m Mode) (*Node, error) {
	said := false
	for end := time.Now().Add(BootstrapTimeout); ; {
		t, err := Open(ctx, cfg, m)
		if err == nil || !notFounded(err) || time.Now().After(end) {
			return t, err
		}
		if !said && cfg.Logger != nil {
			cfg.Logger.Warn("no deployment here yet: waiting for a writer to create it", "error", err, "at_most", BootstrapTimeout.String())
			said = true
		}
		if err := wakeup.Wait(ctx, BootstrapPoll); err != nil {
			return nil, err
		}
	}
}

// notFounded says that a deployment's catalog, bucket or stamp is not there (yet).
func notFounded(err error) bool {
	var unstamped *check.UnstampedError
	return errors.Is(err, check.ErrNoDeployment) || errors.Is(err, objstore.ErrNotFound) || errors.As(err, &unstamped)
}

// firstEpoch is the epoch that a deployment begins with.
const firstEpoch segment.Epoch = 1

// DefaultShards is the shard count of a new deployment, unless each shard would add to its bill.
const DefaultShards = 4

// Bootstrap returns the newest epoch, founding the first one. Its shard count is a
// constant: a number that disagrees is refused. 0: as it is, or the default.
func (n *Node) Bootstrap(ctx context.Context, shards uint32) (catalog.Topology, error) {
	return n.BootstrapWriter(ctx, WriterFlags{Shards: shards})
}

// WriterFlags are the flags of a starting writer that affect the deployment. Each may be zero.
type WriterFlags struct {
	// Shards is as for Bootstrap.
	Shards uint32
	// NeededShards is the fewest shards with which a new deployment fits the writer's static share.
	NeededShards uint32
	Ack          localtier.Ack
	LeaveOff     acklevel.Choices
}

func (f WriterFlags) acks() acklevel.Writer {
	return acklevel.Writer{Ack: acklevel.Level(f.Ack), LeaveOff: f.LeaveOff}
}

// BootstrapWriter is Bootstrap for a writer with flags. Both apply the default acknowledgement.
func (n *Node) BootstrapWriter(ctx context.Context, flags WriterFlags) (top catalog.Topology, err error) {
	err = waiting(n.Logger, "the catalog to respond", func() (err error) {
		if top, err = n.ensureEpoch(ctx, flags); err != nil {
			return err
		}
		n.startAckDefault(ctx, flags.acks())
		return nil
	})
	return top, err
}

func (n *Node) ensureEpoch(ctx context.Context, flags WriterFlags) (catalog.Topology, error) {
	shards := flags.Shards
	here, err := answering(n.Classes) // one that is away has its records, or is not used
	if err != nil {
		return catalog.Topology{}, err
	}
	tops, err := n.Catalog.Topologies(ctx)
	if err != nil {
		return catalog.Topology{}, err
	}
	if len(tops) > 0 {
		top := Newest(tops)
		if shards != 0 && shards != top.Shards {
			return top, Usagef("--shards %d: this deployment has %s; change that with strandline topology set", shards, printable.Count(top.Shards, "shard"))
		}
		if isDeferred(n.Classes[string(top.Class)]) {
			return top, nil // see checkPrimary
		}
		return check.EnsureEpoch(ctx, n.Catalog, here, top)
	}
	top := n.FirstTopology()
	top.Shards = cmp.Or(shards, max(top.Shards, flags.NeededShards))
	return n.createFirstEpoch(ctx, here, top, flags.acks())
}

func (n *Node) createFirstEpoch(ctx context.Context, classes objstore.Classes, top catalog.Topology, writer acklevel.Writer) (catalog.Topology, error) {
	if err := formatlevel.Initialize(ctx, n.Catalog); err != nil {
		return top, err
	}
	if err := n.AckDefault().Initialize(ctx, writer); err != nil {
		return top, err
	}
	return check.EnsureEpoch(ctx, n.Catalog, classes, top)
}

// FirstTopology is what a deployment begins with if nobody says otherwise.
func (n *Node) FirstTopology() catalog.Topology {
	shards := uint32(DefaultShards)
	if n.Layout.PaysPerShard() {
		shards = 1
	}
	return catalog.Topology{
		Epoch: firstEpoch, Shards: shards, Class: segment.ClassStandard,
		Buckets: BucketNames(n.Classes[string(segment.ClassStandard)]), Settle: true, State: catalog.TopologyOpen,
	}
}

// Newest is the epoch that counts: the last one that is open or closing; the last one
// at all if none is.
func Newest(tops []catalog.Topology) catalog.Topology {
	top := tops[len(tops)-1]
	for _, t := range tops {
		if t.State == catalog.TopologyOpen {
			top = t
		}
	}
	return top
}

// BucketNames lists a set as a topology records it.
func BucketNames(set objstore.Set) []string {
	names := make([]string, len(set))
	for i, s := range set {
		names[i] = s.Name()
	}
	return names
}
