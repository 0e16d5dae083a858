package transactions

import (
	"errors"
	"testing"
	"time"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/broker"
	"github.com/strandline/strandline/internal/harness/memory"
	"github.com/strandline/strandline/internal/harness/sitetest"
	"github.com/strandline/strandline/internal/kafka/stored/txn"
	"github.com/strandline/strandline/internal/kafka/topics"
	"github.com/strandline/strandline/internal/recovery/lostcommits"
	"github.com/strandline/strandline/internal/recovery/stranded"
	"github.com/strandline/strandline/segment"
)

// uploadTime is enough for a writer to notice a failover, and to publish its earlier rows.
const uploadTime = 15 * time.Second

// restart kills the writer, and starts another on its disk.
func (c *writer) restart(shards ...segment.Shard) *writer {
	c.process.Kill()
	c.w.NextDir = c.process.Dir
	return c.w.start(shards...)
}

// beginIn begins a transaction with one partition, in one of two shards.
func (c *writer) beginIn(p txn.Identity, shard segment.Shard) txn.Number {
	c.w.T.Helper()
	prefix, part := sitetest.Must(c.broker.TopicPrefix(c.w.T.Context()))(c.w.T), topics.Partition{Topic: "t"}
	for segment.ShardOf(prefix.Stream(part.Topic, part.Index), 2) != shard {
		part.Index++
	}
	c.w.Must(joined(c.AddPartitions(c.w.T.Context(), p, []topics.Partition{part})))
	return c.describe(p.ID).Number
}

// withTwoWriters gives the lane of "a" to the first writer, and the other shard to the second.
func withTwoWriters(t *testing.T, test func(w *world, coordinator, leader *writer, own, other segment.Shard)) {
	inShards(t, 2, true, func(w *world, first *writer) {
		own := first.chainOf(txn.LaneOf("a")).Shard
		first.process.Stop()
		test(w, w.start(own), w.start(1-own), own, 1-own)
	})
}

func TestFailoverWithADeadLeader(t *testing.T) {
	for _, diskReturns := range []bool{true, false} {
		withTwoWriters(t, func(w *world, c, leader *writer, own, other segment.Shard) {
			p, unaffected := c.init("a"), c.init(neighbours(1)[0])
			n := c.beginIn(p, other)
			c.beginIn(unaffected, own)
			leader.process.Kill()
			w.promote(w.db.Snapshot())
			time.Sleep(uploadTime)
			w.Want(c.commit(p), broker.ErrBusy)
			if diskReturns {
				leader.restart(other)
				time.Sleep(uploadTime)
				w.Must(c.commit(p))
				w.wantOutcome(n, txn.Committed)
				return
			}
			w.start(other)
			for _, f := range sitetest.Must(stranded.List(w.T.Context(), w.db))(w.T) {
				w.Must(stranded.Resolve(w.T.Context(), w.db, f.Chain(), f.Writer)) // dismissing the report changes nothing
			}
			w.Want(c.commit(p), txn.ErrLost)
			w.wantOutcome(n, txn.Void)
			w.Must(c.commit(unaffected))

			p = sitetest.Must(c.tryInit(p))(w.T)
			c.beginIn(p, other)
			w.promote(w.db.Snapshot())
			time.Sleep(uploadTime)
			w.Must(c.commit(p)) // it began after the loss
		})
	}
}

func TestFailoverLosesAPartitionAndItsLeader(t *testing.T) {
	withTwoWriters(t, func(w *world, c, leader *writer, own, other segment.Shard) {
		p := c.init("a")
		n, standby := c.beginIn(p, own), w.db.Snapshot()
		c.beginIn(p, other)
		leader.process.Kill()
		w.promote(standby)
		c = c.restart(own)
		w.Want(c.commit(p), txn.ErrLost)
		w.wantOutcome(n, txn.Void)
	})
}

func TestFailoverBeforeAReshard(t *testing.T) {
	inWorld(t, func(w *world, c *writer) {
		p := c.init("a")
		n := c.begin(p)
		c.process.Kill()
		w.promote(w.db.Snapshot())
		time.Sleep(40 * time.Second) // the lease ends
		w.Reshard(2)
		w.Want(w.start().commit(p), txn.ErrLost)
		equal(w, w.records("txn/lost/"), 1)
		w.wantOutcome(n, txn.Void)
	})
}

func TestObsoleteMarksDelayNoCommit(t *testing.T) {
	inWorld(t, func(w *world, c *writer) {
		c.process.Stop()
		w.Reshard(2)
		c = w.start().restart()
		for _, epoch := range []segment.Epoch{1, 2} {
			mark := stranded.MirrorMark{Holder: stranded.Holder{Epoch: epoch, Term: 1}, Server: lostcommits.Server{Session: "earlier"}}
			sitetest.Must(w.db.UpdateState(w.T.Context(), mark.Put()))(w.T)
		}
		p := c.init("a")
		c.begin(p)
		w.promote(w.db.Snapshot())
		time.Sleep(uploadTime)
		w.Must(c.commit(p))
	})
}

// loseTransactions ends the producers' transactions and begins the next, and lets a failover lose that.
// The standby has the first one's transaction as committed, and the second one's as open.
func (c *writer) loseTransactions() (committed, aborted txn.Identity, n txn.Number) {
	committed, aborted = c.init("a"), c.init("b")
	c.begin(committed)
	c.w.Must(c.commit(committed))
	n = c.begin(aborted)
	standby := c.w.db.Snapshot()
	c.w.Must(errors.Join(c.abort(aborted), c.addFirst(aborted, "t", 1), c.addFirst(committed, "t", 1)))
	c.w.promote(standby)
	return committed, aborted, n
}

func TestFailoverLosesWholeTransactions(t *testing.T) {
	for name, survives := range map[string]time.Duration{"the coordinator dies too": 0, "it dies later": uploadTime} {
		t.Run(name, func(t *testing.T) {
			inWorld(t, func(w *world, c *writer) {
				p, q, n := c.loseTransactions()
				c.runFor(survives)
				c.process.Kill()
				c = w.start()
				w.Want(c.commit(p), txn.ErrLost)
				w.Want(c.commit(q), txn.ErrLost)
				w.wantOutcome(n, txn.Void)
			})
		})
	}
}

func TestCoordinatorRestartsBeforeItNoticesAPromotion(t *testing.T) {
	for _, mirror := range []bool{true, false} {
		inWorldWith(t, mirror, func(w *world, c *writer) {
			p := c.init("a")
			n, standby := c.begin(p), w.db.Snapshot()
			w.Must(errors.Join(c.abort(p), c.addFirst(p, "t", 1)))
			c.process.Kill()
			w.promote(standby)
			c = c.restart()
			c.runFor(uploadTime)
			w.db.Restore(w.db.Snapshot()) // a later restart does not clear the doubt
			c.runFor(uploadTime)
			w.Want(c.commit(p), txn.ErrLost)
			w.wantOutcome(n, txn.Void)

			p = sitetest.Must(c.tryInit(p))(w.T)
			c.begin(p)
			w.Must(c.commit(p))
		})
	}
}

func TestDoubtEndsForAProducerThatHasWrittenSince(t *testing.T) {
	restartDatabase := func(w *world, _ *memory.Snapshot) { w.db.Restore(w.db.Snapshot()) }
	for name, second := range map[string]struct {
		fault func(*world, *memory.Snapshot)
		want  error
	}{
		"a restart":         {restartDatabase, nil},
		"another promotion": {(*world).promote, txn.ErrLost},
	} {
		t.Run(name, func(t *testing.T) {
			inWorld(t, func(w *world, c *writer) {
				ids := neighbours(2)
				active, idle := c.init(ids[0]), c.init(ids[1])
				c.begin(idle)
				c.process.Kill()
				w.promote(w.db.Snapshot())
				c = c.restart()
				c.runFor(uploadTime)
				active = sitetest.Must(c.tryInit(active))(w.T)
				c.begin(active)

				c.process.Kill()
				second.fault(w, w.db.Snapshot())
				c = c.restart()
				c.runFor(uploadTime)
				w.Want(c.commit(active), second.want)
				w.Want(c.commit(idle), txn.ErrLost)
			})
		})
	}
}

func TestCheckedFailoverFencesNobodyElse(t *testing.T) {
	inWorld(t, func(w *world, c *writer) {
		unseen := c.init("a")
		c = c.restart()
		idle, open := c.init("b"), c.init("c")
		c.begin(open)
		w.Must(c.send(open, offsetAt(0, 7)))
		c.runFor(uploadTime)
		w.promote(w.db.Snapshot())
		c.runFor(uploadTime)
		c = c.restart()
		c.begin(unseen)
		c.begin(idle)
		w.Must(errors.Join(c.commit(unseen), c.commit(idle), c.commit(open)))
		c.wantOffsets("[7]", 0)
	})
}

func TestTimeoutRepeatsALostEpoch(t *testing.T) {
	for name, lost := range map[string]func(*writer, txn.Identity) txn.Identity{
		"with a transaction": func(c *writer, p txn.Identity) txn.Identity {
			p = sitetest.Must(c.tryInit(p))(c.w.T)
			c.begin(p)
			return p
		},
		"of a new producer": func(c *writer, p txn.Identity) txn.Identity {
			c.w.Must(c.commit(p))
			return c.init(p.ID)
		},
	} {
		t.Run(name, func(t *testing.T) {
			inWorld(t, func(w *world, c *writer) {
				for _, id := range neighbours(3) {
					c.init(id)
				}
				p := c.init("a")
				c.begin(p)
				standby := w.db.Snapshot()
				p = lost(c, p)
				w.promote(standby)
				for _, id := range neighbours(3) { // so that the timeout gets a higher Serial
					c.edit(id, func(*txn.Head, *txn.Producer) {})
				}
				sitetest.Must(txn.Abort(w.T.Context(), w.faults, "a", 0))(w.T) // as its timeout would
				equal(w, c.describe("a").Epoch, p.Epoch)
				w.Want(c.addFirst(p, "t", 1), txn.ErrLost)
			})
		})
	}
}

func TestFailoverLosesOnlyTheAnswerToACommit(t *testing.T) {
	inWorld(t, func(w *world, c *writer) {
		p := c.init("a")
		n := c.begin(p)
		w.Must(c.send(p, offsetAt(0, 7)))
		w.intercept(txn.HeadKeys, func(apply func() error) error {
			w.Must(apply())
			w.promote(w.db.Snapshot())
			return catalog.ErrAmbiguous
		})
		w.Want(c.commit(p), catalog.ErrAmbiguous)
		c.runFor(uploadTime)
		w.Must(c.commit(p))
		w.wantOutcome(n, txn.Committed)
		c.begin(p)
	})
}

func TestFormerCoordinatorDoesNotVouch(t *testing.T) {
	inWorld(t, func(w *world, former *writer) {
		p := former.init("a")
		former.begin(p)
		w.Must(former.commit(p))
		former.process.Stop()
		c := w.start()
		standby := w.db.Snapshot()
		c.begin(p)
		c.process.Kill()
		w.promote(standby)
		c = w.start()
		from, to := &former.lanes[txn.LaneOf("a")], &c.lanes[txn.LaneOf("a")]
		to.known, to.loaded = from.known, from.loaded // as if the first process had taken the shard again
		w.Want(c.commit(p), txn.ErrLost)
	})
}

func TestFlinkCommitsUnlessALossIsAssumed(t *testing.T) {
	restartDatabase := func(c *writer) { c.w.db.Restore(c.w.db.Snapshot()) }
	replace := func(c *writer) *writer {
		c.process.Kill()
		return c.w.start()
	}
	for name, fault := range map[string]func(*writer) *writer{
		"the coordinator changes": replace,
		"the database restarts": func(c *writer) *writer {
			restartDatabase(c)
			return c
		},
		"both restart": func(c *writer) *writer {
			restartDatabase(c)
			return c.restart()
		},
		"one follows the other": func(c *writer) *writer {
			restartDatabase(c)
			c.runFor(uploadTime)
			return replace(c)
		},
		"the coordinator changes after a promotion": func(c *writer) *writer {
			c.w.promote(c.w.db.Snapshot())
			c.runFor(uploadTime)
			return replace(c)
		},
		"the coordinator changes before and after a promotion": func(c *writer) *writer {
			c = replace(c)
			c.runFor(uploadTime)
			c.w.promote(c.w.db.Snapshot())
			c.runFor(uploadTime)
			return replace(c)
		},
	} {
		t.Run(name, func(t *testing.T) {
			inWorld(t, func(w *world, c *writer) {
				repeats, resumes := c.init("a"), c.init("b")
				c.begin(repeats)
				w.Must(c.commit(repeats))
				n := c.begin(resumes)
				c = fault(c)
				c.runFor(uploadTime)
				w.Must(errors.Join(c.commit(repeats), c.commit(resumes)))
				w.wantOutcome(n, txn.Committed)
			})
		})
	}
}
