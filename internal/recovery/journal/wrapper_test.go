package journal

import (
	"errors"
	"testing"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/catalog/verbs"
	"github.com/strandline/strandline/internal/harness/memory"
	"github.com/strandline/strandline/internal/kafka/stored/topic"
)

func TestJournalIsFoundBehindWrappers(t *testing.T) {
	j := New(memory.New(memory.Options{}), nil)
	for _, cat := range []catalog.Catalog{j.Catalog(), verbs.Around(j.Catalog(), nil), struct{ catalog.Catalog }{j.Catalog()}} {
		if got := cat.Journal(); got != j {
			t.Errorf("behind %T: got %v; want the journal", cat, got)
		}
	}
}

func TestResumeFailsWithoutAJournal(t *testing.T) {
	db := memory.New(memory.Options{})
	if _, err := db.UpdateState(t.Context(), pendingRecords([]catalog.StateChange{{Key: topic.TopicKeys + "orders"}})...); err != nil {
		t.Fatal(err)
	}
	if err := Resume(t.Context(), db, func(string) bool { return true }); !errors.Is(err, catalog.ErrUnavailable) {
		t.Errorf("got %v, want %v", err, catalog.ErrUnavailable)
	}
}
