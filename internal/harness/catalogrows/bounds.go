package catalogrows

import (
	"fmt"
	"time"

	"github.com/strandline/strandline/catalog"
)

// lateness is by how much the soak's outages may delay the auditor.
const lateness = 30 * time.Minute

// Run is what the harness knows about a deployment without asking its catalog.
// Collect it after the census, so that it includes the cause of every counted row.
type Run struct {
	ReadGrace, OrphanGrace time.Duration
	// Epochs counts the first topology and each reshard. Chains is the sum of their shard counts.
	Epochs, Chains int64
	// DatabaseRestarts includes failovers.
	DatabaseRestarts int64
	TransactionalIDs int64
}

// bound limits a kind of history. String returns its wording in the manual.
type bound interface {
	fmt.Stringer
	check(rows []Row, c *Census, run Run) error
}

func checkCount(rows []Row, limit int64) error {
	if int64(len(rows)) > limit {
		return fmt.Errorf("%d rows exceed the limit of %d", len(rows), limit)
	}
	return nil
}

func checkAge(rows []Row, limit time.Duration) error {
	for _, r := range rows {
		if r.Age > limit+lateness {
			return fmt.Errorf("%q is %v old", r.Key, r.Age.Round(time.Second))
		}
	}
	return nil
}

// atMost is a fixed number of rows.
type atMost int64

func (n atMost) String() string { return fmt.Sprintf("The last %d", int64(n)) }

func (n atMost) check(rows []Row, _ *Census, _ Run) error { return checkCount(rows, int64(n)) }

// cause is something that leaves permanent rows.
type cause string

const (
	acquisition            cause = "acquisition of a shard"
	epoch                  cause = "epoch"
	chain                  cause = "chain"
	databaseStart          cause = "database start"
	interruptedTransaction cause = "transaction open at a database start"
)

// per is a number of rows for each occurrence of a cause.
type per struct {
	rows  int64
	cause cause
}

func (p per) String() string { return fmt.Sprintf("%d per %s", p.rows, p.cause) }

func (p per) check(rows []Row, c *Census, run Run) error {
	occurrences := map[cause]int64{
		acquisition:            sumAmounts(c.Rows["chain"]),
		epoch:                  run.Epochs,
		chain:                  run.Chains,
		databaseStart:          1 + run.DatabaseRestarts,
		interruptedTransaction: run.DatabaseRestarts * run.TransactionalIDs,
	}
	return checkCount(rows, p.rows*occurrences[p.cause])
}

func sumAmounts(rows []Row) (sum int64) {
	for _, r := range rows {
		sum += r.Amount
	}
	return sum
}

// burnDelay bounds the records of deleted objects. It outlasts most soaks, so each record must also have its
// removal scheduled in time. The soak's records expire within minutes, so no job can derive a day-old key again.
type burnDelay struct{}

func (burnDelay) String() string { return fmt.Sprintf("%.0f hours", catalog.BurnDelay.Hours()) }

func (burnDelay) check(rows []Row, _ *Census, _ Run) error {
	for _, r := range rows {
		if r.Lifetime == nil {
			return fmt.Errorf("no marker schedules the removal of %q", r.Key)
		}
		if *r.Lifetime > catalog.BurnDelay+lateness {
			return fmt.Errorf("%q is scheduled to stay for %v", r.Key, r.Lifetime.Round(time.Second))
		}
	}
	return checkAge(rows, catalog.BurnDelay)
}

// cleaningRounds bounds an abort's records, which wait for the running round and then for their own.
type cleaningRounds struct{}

// A round takes an orphan grace, and about six read graces for its other steps and its pauses.
const abortOrphanGraces, abortReadGraces = 2, 12

func (cleaningRounds) String() string {
	return fmt.Sprintf("%d orphan graces and %d read graces", abortOrphanGraces, abortReadGraces)
}

func (cleaningRounds) check(rows []Row, _ *Census, run Run) error {
	return checkAge(rows, abortOrphanGraces*run.OrphanGrace+abortReadGraces*run.ReadGrace)
}

// mergedSlots bounds the rows of deleted slots. catalog.MergeTrimmed joins any two neighbours that fit in a
// segment, but leaves out a chain's last slot.
type mergedSlots struct{}

const bytesPerSlotRow = catalog.DefaultSegmentBytes / 2

func (mergedSlots) String() string {
	return fmt.Sprintf("2 per chain, and 1 per %d MiB published", bytesPerSlotRow>>20)
}

func (mergedSlots) check(rows []Row, _ *Census, run Run) error {
	return checkCount(rows, 2*run.Chains+sumAmounts(rows)/bytesPerSlotRow)
}

// erasedPages bounds the positions of erased rows. Two neighbours among a chain's pages fill more than one page.
type erasedPages struct{}

const erasedBytes, erasedPageBytes = 64 << 20, 64 << 10

func (erasedPages) String() string { return fmt.Sprintf("%d MiB", erasedBytes>>20) }

func (erasedPages) check(rows []Row, _ *Census, run Run) error {
	return checkCount(rows, run.Chains+2*erasedBytes/erasedPageBytes)
}
