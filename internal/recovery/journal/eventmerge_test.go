package journal

import (
	"slices"
	"testing"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/catalog/statetable"
	"github.com/strandline/strandline/internal/harness/memory"
)

func TestEventSetKeepsOneCopyAndPrefersTheErasedOne(t *testing.T) {
	deleted := func(at int64, name string) Event { return Event{Time: at, Kind: "delete", Subject: name} }
	var set EventSet
	set.AddEntry([]Event{deleted(2, "a"), deleted(2, "b"), deleted(3, "twice"), deleted(3, "twice")})
	set.AddEntry([]Event{deleted(2, "a"), deleted(2, PurgedName), deleted(3, "twice")})
	set.AddEntry([]Event{deleted(2, "b"), deleted(1, "early"), deleted(3, "other")})
	var got []string
	for _, r := range set.Rows() {
		got = append(got, r.Subject)
	}
	if want := []string{"early", "a", PurgedName, "twice", "twice", "other"}; !slices.Equal(got, want) {
		t.Errorf("got %v, want %v", got, want)
	}
}

func TestRepeatedAttemptStoresItsEventOnlyIfAFailoverLostIt(t *testing.T) {
	primary, standby := memory.New(memory.Options{}), memory.New(memory.Options{})
	j := New(primary, nil)
	r := NewRecorder(j.Catalog())
	for i, cat := range []catalog.Catalog{primary, primary, standby} {
		j.cat = cat
		if err := r.Record(t.Context(), []catalog.AuditRow{{Kind: "topic-delete", Subject: "t"}}); err != nil {
			t.Fatal(err)
		}
		if rows, err := cat.AuditRows(t.Context(), 0, 0); err != nil || len(rows) != 1 {
			t.Errorf("attempt %d: %v, %v", i, rows, err)
		}
	}
}

func TestOnlyTheNewestLevelExcludesThePreviousRelease(t *testing.T) {
	for version, r := range map[int]*Record{
		6: {Events: []Event{{Kind: "delete"}}},
		7: {State: []State{{Key: []byte(statetable.RebuildAfter07)}}},
	} {
		if _, err := Encode(r); err != nil || r.Version != version {
			t.Errorf("version %d, want %d: %v", r.Version, version, err)
		}
	}
}

func FuzzStreamOfALoss(f *testing.F) {
	f.Add("orders")
	f.Add("a: 1 row, marked lost\n")
	f.Fuzz(func(t *testing.T, name string) {
		row := catalog.AuditRow{Kind: catalog.AuditLoss, Detail: catalog.DescribeLoss([]catalog.Ref{{Stream: name}})}
		if got := streamOf(row); got != name {
			t.Fatalf("found %q in %q", got, row.Detail)
		}
		if erased := replaceStream(row, PurgedName); streamOf(erased) != PurgedName {
			t.Errorf("erased to %q", erased.Detail)
		}
	})
}

func TestEventSetDoesNotRestoreThePurgedPrefixOfARule(t *testing.T) {
	for _, names := range [][]string{{"secret", PurgedName}, {PurgedName, "secret"}} {
		var set EventSet
		for _, name := range names {
			set.AddEntry([]Event{{Time: 1, Kind: "retention-rule", Subject: name}})
		}
		if rows := set.Rows(); len(rows) != 1 || rows[0].Subject != PurgedName {
			t.Errorf("%v: got %v", names, rows)
		}
	}
}

func TestTransactionAbortIsJournaled(t *testing.T) {
	if got := journaledEvents([]catalog.AuditRow{{Kind: "transaction-abort"}}); len(got) != 1 {
		t.Errorf("got %v", got)
	}
}
