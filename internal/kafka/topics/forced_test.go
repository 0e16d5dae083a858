package topics

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/coldload"
	"github.com/strandline/strandline/internal/assign"
	"github.com/strandline/strandline/internal/broker"
	"github.com/strandline/strandline/internal/chainread"
	"github.com/strandline/strandline/internal/harness/sitetest"
	"github.com/strandline/strandline/internal/recovery/stranded"
	"github.com/strandline/strandline/localtier"
	"github.com/strandline/strandline/segment"
)

var firstChain = segment.Chain{Epoch: 1}

func (w *topicWriter) appendLocal(stream string) {
	sitetest.Must(w.Log.Append(w.x.T.Context(), stream, []segment.Row{{Time: 1}}, localtier.AckLocal))(w.x.T)
}

// loneCommand is a command that can reach no owner.
func (x *topicSite) loneCommand() *Session {
	command := x.command()
	for _, row := range sitetest.Must(x.Cat.Chains(x.T.Context()))(x.T) {
		if row.Address != "" {
			command.caller.NoteUnreachable(row.Address, errors.New("no route"))
		}
	}
	return command
}

// deleteAlone deletes through a loneCommand, and returns the shards that it took.
func (x *topicSite) deleteAlone(ctx context.Context, name string, byPrefix, force bool) ([]segment.Shard, error) {
	command := x.loneCommand().caller
	if byPrefix {
		done, err := command.DeletePrefix(ctx, broker.PrefixDelete{Prefix: name, Force: force})
		return done.Skipped, err
	}
	done, err := command.Delete(ctx, name, broker.DeleteOptions{Force: force})
	return done.Taken, err
}

func (x *topicSite) forceDelete(ctx context.Context, name string, byPrefix bool) ([]segment.Shard, error) {
	return x.deleteAlone(ctx, name, byPrefix, true)
}

func (x *topicSite) wantTerm(want segment.Term) {
	x.T.Helper()
	if got := sitetest.Must(x.Cat.Chain(x.T.Context(), firstChain))(x.T).Term; got != want {
		x.T.Errorf("the chain is in term %d, want %d", got, want)
	}
}

// wantLive compares the seqs of the published rows of stream s that are not deleted.
func (x *topicSite) wantLive(want ...segment.Seq) {
	x.T.Helper()
	var got []segment.Seq
	for row, err := range x.command().caller.Parts().Reader.RowsWithin(x.T.Context(), "s", segment.Pos{}, coldload.Bounds{}) {
		if chainread.IsAny(err, catalog.ErrNotFound, coldload.ErrDeleted) {
			break
		}
		x.Must(err)
		got = append(got, row.Seq)
	}
	if !slices.Equal(got, want) {
		x.T.Errorf("the live rows are %v, want %v", got, want)
	}
}

func TestForcedDeleteFencesTheOwner(t *testing.T) {
	for variant := range 4 {
		dead, byPrefix := variant&1 != 0, variant&2 != 0
		t.Run(fmt.Sprintf("dead=%t prefix=%t", dead, byPrefix), func(t *testing.T) {
			inTopicSite(t, 1, func(t *testing.T, x *topicSite) {
				x.SegmentAge = time.Hour
				ctx, w := t.Context(), x.start()
				w.appendLocal("s")
				w.appendLocal("other")
				if dead {
					w.Kill()
				}
				x.Want(sitetest.ErrOf(x.deleteAlone(ctx, "s", byPrefix, false)), broker.ErrUnpublished)
				x.wantTerm(1)

				if taken := sitetest.Must(x.forceDelete(ctx, "s", byPrefix))(t); len(taken) != 1 {
					t.Errorf("took the shards %v, want one", taken)
				}
				for stream, want := range map[string]bool{"s": true, "other": false} {
					if got := sitetest.Must(stranded.DeletionOf(ctx, x.Cat, stream))(t).Covers(segment.Pos{Epoch: 1, Seq: 1}, 1); got != want {
						t.Errorf("salvage would skip the rows of %q: %t, want %t", stream, got, want)
					}
				}
				if failovers := sitetest.Must(stranded.List(ctx, x.Cat))(t); len(failovers) != 1 {
					t.Errorf("reported failovers: %v, want one", failovers)
				}
				sitetest.Must(x.deleteAlone(ctx, "s", true, false))(t) // the shard needs no second takeover
				x.wantTerm(2)

				if !dead {
					x.Want(w.Log.Flush(ctx), localtier.ErrFenced)
					w.Stop()
				}
				x.NextDir = w.Dir
				w = x.start()
				w.appendLocal("s")
				w.Stop()
				x.wantLive(1)
			})
		})
	}
}

func TestForcedDeleteTakesOnlyUnreachableOwners(t *testing.T) {
	inTopicSite(t, 2, func(t *testing.T, x *topicSite) {
		x.start(0).Kill()
		x.start(1)
		command := x.command().caller
		command.NoteUnreachable("http://writer-1.invalid", errors.New("no route"))
		_, err := command.DeletePrefix(t.Context(), broker.PrefixDelete{Prefix: "s", Force: true})
		if referred, ok := errors.AsType[*localtier.NotOwnerError](err); !ok || referred.Owner != "http://writer-2.invalid" {
			t.Errorf("got %v, want a referral to the second writer", err)
		}
		x.wantTerm(1)
	})
}

func TestForcedDeleteLeavesAClosingEpochToItsReshard(t *testing.T) {
	inTopicSite(t, 1, func(t *testing.T, x *topicSite) {
		ctx, w := t.Context(), x.start()
		w.Write("s", localtier.AckShared, 1, 10)
		w.Kill()
		sitetest.Must(x.Cat.SetTopologyState(ctx, 1, catalog.TopologyOpen, catalog.TopologyClosing))(t)
		x.Want(sitetest.ErrOf(x.forceDelete(ctx, "s", false)), broker.ErrAwaitsTakeover)
		x.wantTerm(1)
		x.ReshardWithin(2, time.Second)
		sitetest.Must(x.deleteAlone(ctx, "s", false, false))(t)
		x.wantLive()
	})
}

func TestDeleteWaitsForAnAutomaticWriterToTakeOver(t *testing.T) {
	for _, byPrefix := range []bool{false, true} {
		inTopicSite(t, 1, func(t *testing.T, x *topicSite) {
			ctx, w := t.Context(), x.start()
			w.Write("s", localtier.AckShared, 1, 10)
			w.Kill()
			heartbeat := assign.Member{ID: "spare", Address: "http://spare.invalid", Epoch: 1}.Put()
			sitetest.Must(x.Cat.UpdateState(ctx, heartbeat))(t)
			_, err := x.deleteAlone(ctx, "s", byPrefix, false)
			if !errors.Is(err, broker.ErrAwaitsTakeover) || !broker.Rejected(err) {
				t.Errorf("without a takeover: got %v, want a refusal that can be retried", err)
			}
			x.wantLive(2)

			sitetest.Must(x.Cat.UpdateState(ctx, heartbeat))(t)
			var deleting sync.WaitGroup
			deleting.Go(func() { _, err = x.deleteAlone(ctx, "s", byPrefix, false) })
			time.Sleep(time.Second)
			x.start()
			deleting.Wait()
			if referred, ok := errors.AsType[*localtier.NotOwnerError](err); !ok || referred.Owner != "http://writer-2.invalid" {
				t.Errorf("got %v, want a referral to the new owner", err)
			}
		})
	}
}

func TestDeletesWaitForAnInterruptedForcedDelete(t *testing.T) {
	for _, force := range []bool{false, true} {
		inTopicSite(t, 1, func(t *testing.T, x *topicSite) {
			ctx, w := t.Context(), x.start()
			w.Write("s", localtier.AckShared, 1, 10)
			w.Kill()
			sitetest.Must(x.Cat.AcquireChain(ctx, catalog.Acquire{Chain: firstChain, Owner: assign.AsTaker(segment.UUID{15: 1}), Lease: assign.TakerLease, Expect: 1, Steal: true}))(t)
			deleted := make(chan error, 1)
			go func() { deleted <- sitetest.ErrOf(x.deleteAlone(ctx, "s", false, force)) }()
			time.Sleep(assign.Trust)
			x.wantTerm(2) // the first owner may still be serving reads
			err := <-deleted
			if force {
				x.Must(err)
				x.wantLive()
			} else if !errors.Is(err, broker.ErrUnpublished) || !strings.Contains(err.Error(), "a forced delete was interrupted") {
				t.Errorf("got %v, want a refusal that names the forced delete", err)
			}
		})
	}
}
