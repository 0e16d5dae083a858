//go:build unix

package cluster

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"sync"
	"sync/atomic"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/strandline/strandline/internal/kafka/stored/topic"
)

const (
	transactorTopic      = "atomic"
	transactorPartitions = 3
	transactorCount      = 4
	// abortedValue is the value of every record in a transaction that its producer aborts.
	abortedValue = "aborted"

	transactionsCommitted = "transactions committed"
	transactionsAborted   = "transactions aborted"
)

// transactors are transactional producers that never start again, like Flink's committer.
// A producer's nth commit writes "PRODUCER N" to every partition.
type transactors struct {
	*run
	commits [transactorCount]atomic.Int64 // acknowledged
	live    commitLedger                  // of a consumer that runs during the faults
}

func (r *run) startTransactors() {
	r.ok(r.cli("topics create %s --partitions %d", transactorTopic, transactorPartitions))
	t := &transactors{run: r}
	r.transactors = t
	for id := range transactorCount {
		c := r.newCommitter(fmt.Sprint("transactor-", id))
		r.every(r.pace, func(rng *rand.Rand) { t.transact(c, id, rng) })
	}
	r.readTopic("committed-consumer", transactorTopic, kgo.ReadCommitted(), func(record *kgo.Record) {
		if err := t.live.enter(int(record.Partition), record.Offset, string(record.Value)); err != nil {
			r.complain("committed-consumer: %v", err)
		}
	})
}

// transact runs one transaction, and aborts one in five.
func (t *transactors) transact(c *committer, id int, rng *rand.Rand) {
	commit, value := true, fmt.Sprint(id, t.commits[id].Load()+1)
	if rng.IntN(5) == 0 {
		commit, value = false, abortedValue
	}
	for p := range int32(transactorPartitions) {
		c.write(p, value)
		t.sleep(between(rng, 0, t.pace)) // so that most faults find the transaction open
	}
	c.end(commit)
	if !commit {
		t.add(transactionsAborted, 1)
		return
	}
	t.commits[id].Add(1)
	t.add(transactionsCommitted, 1)
}

// awaitCommits returns once the live consumer has each producer's acknowledged commits, and so many more.
func (t *transactors) awaitCommits(more int64) {
	var want [transactorCount]int64
	for id := range want {
		want[id] = t.commits[id].Load() + more
	}
	for id, n := range want {
		t.resumes(fmt.Sprintf("commit %d of transactor %d is read", n, id), func() (bool, error) { return t.live.whole(id) >= n, nil })
	}
}

// judge requires the bucket to have every acknowledged commit.
func (t *transactors) judge() {
	var stored commitLedger
	for p := range transactorPartitions {
		for _, row := range t.readAll(fmt.Sprintf("cat topics/%s/%d", transactorTopic, p)) {
			if err := stored.enter(p, row.offset, row.payload); err != nil {
				t.complain("cat: %v", err)
			}
		}
	}
	for id := range transactorCount {
		if got, want := stored.whole(id), t.commits[id].Load(); got != want {
			t.complain("loss: the bucket has %d whole commits of transactor %d, and %d were acknowledged", got, id, want)
		}
	}
}

// commitLedger checks the records that one read_committed reader gets. It is safe for concurrent use.
type commitLedger struct {
	mu   sync.Mutex
	last [transactorCount][transactorPartitions]int64
}

// enter accepts only a producer's next commit in the partition.
func (l *commitLedger) enter(partition int, offset int64, value string) error {
	l.mu.Lock()
	defer l.mu.Unlock()
	if offset >= topic.LossGap {
		return fmt.Errorf("gap: partition %d has skipped to offset %d", partition, offset)
	}
	for id := range l.last {
		if value == fmt.Sprint(id, l.last[id][partition]+1) {
			l.last[id][partition]++
			return nil
		}
	}
	return fmt.Errorf("offset %d of partition %d has %q, which is no producer's next commit", offset, partition, value)
}

// whole returns how many of a producer's commits were read in all partitions.
func (l *commitLedger) whole(id int) int64 {
	l.mu.Lock()
	defer l.mu.Unlock()
	return slices.Min(l.last[id][:])
}
