package localtier

import (
	"cmp"
	"fmt"
	"path/filepath"
	"time"

	"github.com/strandline/strandline/internal/assign"
	"github.com/strandline/strandline/objstore"
)

// acquiredAll reports whether an exclusive writer has every shard. It returns an error if waiting
// will not bring the others. No job may be running.
func (a *assigner) acquiredAll() (bool, error) {
	if len(a.w.held()) == int(a.w.opts.Topology.Shards) {
		return true, nil
	}
	for key, f := range a.failures {
		if key.kind == jobTake {
			return false, f.err
		}
	}
	if s := a.plan.HeldElsewhere; s != nil {
		return false, a.heldError(s)
	}
	if a.bucketErr != nil {
		return false, fmt.Errorf("this directory cannot resume every shard, and taking one needs the bucket: %w", a.bucketErr)
	}
	if a.self.LowOnDisk {
		return false, fmt.Errorf("take over the shards: %w; free space in %s", ErrDiskFull, a.w.opts.Dir)
	}
	if a.self.Unfit {
		return false, fmt.Errorf("take over the shards: %w: the bucket has not passed its startup check, or %s is unreadable", objstore.ErrUnavailable, a.w.opts.Dir)
	}
	return false, nil
}

func (a *assigner) heldError(s *assign.Shard) error {
	owner := cmp.Or(s.Row.Address, "no address; probably embedded in a program")
	refusal := &ShardError{
		Chain: s.Row.Chain, Dir: filepath.Join(a.w.opts.Dir, s.Row.Chain.String()), Doing: "acquire the chain", Kind: ErrHeld,
		Err: fmt.Errorf("writer %s (%s)", s.Row.Owner, owner), Next: "an embedded writer needs every shard, so stop that writer first",
	}
	if s.Row.Address != "" {
		refusal.Next = "an embedded writer cannot write alongside servers: connect to them with the package github.com/strandline/strandline/client, " +
			"or set Options.ReadOnly to read; to replace the servers, stop all of them first"
	}
	if !s.Published() {
		refusal.Next += fmt.Sprintf("; if it has crashed, its disk may hold unpublished rows: use that directory, or wait until its lease ends at %s",
			s.Row.LeaseEnd.Format(time.RFC3339))
	}
	return refusal
}
