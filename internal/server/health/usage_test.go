package health

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"strconv"
	"testing"
	"testing/synctest"
	"time"

	"github.com/google/uuid"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/auditor"
	"github.com/strandline/strandline/internal/catalog/statetable"
	"github.com/strandline/strandline/internal/catalog/verbs"
	"github.com/strandline/strandline/internal/harness/memory"
	"github.com/strandline/strandline/internal/harness/memstore"
	"github.com/strandline/strandline/objstore"
	"github.com/strandline/strandline/segment"
)

func TestUsageGroupsNames(t *testing.T) {
	for _, c := range []struct {
		prefix       string
		depth        int
		stream, want string
	}{
		{"", 1, "a", "a stream"},
		{"", 1, "a/b/c", "a/ prefix"},
		{"", 2, "a/b/c", "a/b/ prefix"},
		{"", 9, "a/b/c", "a/b/c stream"},
		{"a", 1, "a/b/c", "a/b/ prefix"},
		{"a", 1, "ab/c", "ab/ prefix"},
		{"a/", 1, "a/", "a/ stream"},
		{"a/", 1, "a//b", "a// prefix"},
		{"", 1, "/a", "/ prefix"},
		{"", 1, "topics/t/0", "topics/t/ prefix"},
		{"topics", 1, "topics/t/0", "topics/t/ prefix"},
		{"topics/t/", 1, "topics/t/0", "topics/t/0 stream"},
	} {
		name, kind := UsageQuery{Prefix: c.prefix, Depth: c.depth}.entryOf(c.stream, "topics/")
		if got := name + " " + string(kind); got != c.want {
			t.Errorf("%+v: got %s", c, got)
		}
	}
}

// numberedSizes has the streams 1 to count, of that many bytes. Each even number also has a pack
// with 10 live bytes.
type numberedSizes struct {
	catalog.Catalog
	count int
}

func (c numberedSizes) StreamSizes(_ context.Context, _, after string, limit int) (page []catalog.StreamSize, _ error) {
	last, err := strconv.Atoi("0" + after)
	for i := last + 1; i <= min(last+limit, c.count); i++ {
		page = append(page, catalog.StreamSize{Name: fmt.Sprintf("%07d", i), Rows: 1, Bytes: int64(i)})
	}
	return page, err
}

func numberedPack(i int) string { return fmt.Sprintf("%s%07d", segment.PackPrefix, i) }

func (c numberedSizes) ObjectSizes(_ context.Context, prefix, after string, limit int) (page []catalog.ObjectSize, _ error) {
	for i := 2; prefix == segment.PackPrefix && i <= c.count && len(page) < limit; i += 2 {
		if key := numberedPack(i); key > after {
			page = append(page, catalog.ObjectSize{Key: key, Chunks: 1, Bytes: 10, LiveBytes: 10, End: 10})
		}
	}
	return page, nil
}

func TestUsageKeepsOnlyTheLargestEntries(t *testing.T) {
	const count, limit = 5 * usagePage, 10
	u, err := ReadUsage(t.Context(), numberedSizes{count: count}, UsageQuery{Depth: 1, Limit: limit}, []string{""}, "")
	if err != nil {
		t.Fatal(err)
	}
	if len(u.Entries) != limit || cap(u.Entries) > 5*limit {
		t.Errorf("%d entries in a buffer of %d", len(u.Entries), cap(u.Entries))
	}
	sum := u.Other
	for i, e := range u.Entries {
		sum.add(e.LiveUsage)
		if e.Bytes != int64(count-i) {
			t.Errorf("entry %d is %+v", i, e)
		}
	}
	if sum != u.Total || sum.Bytes != count*(count+1)/2 {
		t.Errorf("the entries sum to %+v, and the total is %+v", sum, u.Total)
	}
}

func TestBucketUsageJoinsPagesOrFails(t *testing.T) {
	const count, deadBytes = usagePage + 101, 7
	ctx, cat := t.Context(), memory.New(memory.Options{Clock: time.Now})
	if _, err := cat.Init(ctx, uuid.New()); err != nil {
		t.Fatal(err)
	}
	for i := 1; i <= count; i++ {
		dead := catalog.DeadBytes{Key: numberedPack(i), Bytes: deadBytes, Since: time.Now(), Deadline: time.Now()}
		if err := errors.Join(cat.Arm(ctx, catalog.DutyReapCheck, dead.Key, segment.ClassStandard, 0), cat.Arm(ctx, catalog.DutyDeadBytes, dead.ID(), "", 0)); err != nil {
			t.Fatal(err)
		}
	}
	for failing := 1; ; failing++ {
		calls := 0
		faulty := verbs.Around(cat, func(ctx context.Context, _ verbs.Verb, do func(context.Context) error) error {
			calls++
			if calls == failing {
				return catalog.ErrUnavailable
			}
			return do(ctx)
		})
		b, err := ReadBucketUsage(ctx, numberedSizes{faulty, count}, Stored{})
		if failed := calls >= failing; failed != (err != nil) {
			t.Fatalf("call %d of %d was to fail, and the error is %v", failing, calls, err)
		}
		if err != nil {
			continue
		}
		if b.Deleted.Bytes != count*deadBytes || b.Deleted.UnmeasuredObjects != count/2+1 {
			t.Errorf("deleted data: %+v", b.Deleted)
		}
		return
	}
}

func TestAuditorsShareOneBoundedRecordOfWork(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		cat := memory.New(memory.Options{Clock: time.Now})
		store, err := objstore.New(memstore.New(memstore.Options{}), objstore.Config{})
		if err != nil {
			t.Fatal(err)
		}
		calls := 0
		// Each auditor's first call fails. It then reports its work and stays idle.
		run := func(id string, duty catalog.Duty, outcome string, lifetime time.Duration) {
			calls = 0
			r := WorkReporter{ID: id, Classes: objstore.Classes{"standard": {store}}, Logger: slog.New(slog.DiscardHandler)}
			r.Summary = func() auditor.Summary {
				return auditor.Summary{Duties: map[string]auditor.DutySummary{string(duty): {Outcomes: map[string]int{outcome: 2}}}}
			}
			r.Catalog = verbs.Around(cat, func(ctx context.Context, _ verbs.Verb, do func(context.Context) error) error {
				calls++
				if calls == 1 {
					return catalog.ErrUnavailable
				}
				return do(ctx)
			})
			ctx, cancel := context.WithTimeout(t.Context(), lifetime)
			defer cancel()
			if err := r.Run(ctx); err != nil {
				t.Fatal(err)
			}
		}
		run("deleter", catalog.DutyTrimCheck, "slots deleted", time.Hour)
		if calls != 1+3+8 {
			t.Errorf("%d catalog calls in an hour, want the failed one, three to report and eight to measure", calls)
		}
		for i := range ActivityKept + 1 {
			run(strconv.Itoa(i), catalog.DutySettle, "slots resolved", workReportEvery+time.Second)
		}
		work, err := ReadRecentWork(t.Context(), cat)
		if err != nil || len(work.Deletes) != 1 || len(work.Compactions) != ActivityKept || work.Compactions[0].Auditor != strconv.Itoa(ActivityKept) {
			t.Errorf("recent work: %+v, %v", work, err)
		}
		if records, err := catalog.AllState(t.Context(), cat, statetable.Auditors); err != nil || len(records) != 2 {
			t.Errorf("%d records, want one for work and one for sizes: %v", len(records), err)
		}
	})
}

func TestANewDeleteInASlotIsNoSecondCopy(t *testing.T) {
	var s bucketScan
	s.addSlots(slotBytes{unreferenced: 100, deleted: 5}, []catalog.DeadObject{{DeadBytes: catalog.DeadBytes{Bytes: 30, Deadline: time.Now()}}})
	if s.Copies.Bytes != 70 || s.Deleted.Bytes != 35 || s.Deleted.UnscheduledBytes != 5 {
		t.Errorf("copies %+v, deleted %+v", s.Copies, s.Deleted)
	}
}
