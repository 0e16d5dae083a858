package topics

import (
	"sync/atomic"
	"testing"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/harness/sitetest"
)

func TestFirstProducerJournalsAnInterruptedCreation(t *testing.T) {
	inTopicSite(t, 1, func(t *testing.T, x *topicSite) {
		var failing atomic.Bool
		x.failJournal(failing.Load)
		w := x.start()
		w.create("other", 1)
		failing.Store(true)
		x.Want(sitetest.ErrOf(w.CreateTopic(t.Context(), NewTopic{Name: "orders", Partitions: 1})), catalog.ErrUnavailable)
		failing.Store(false)
		w.produce(1)
		w.Kill()
		x.Rebuild(false)
		if got := sitetest.Must(x.start().Definition(t.Context(), "orders"))(t).Partitions; got != 1 {
			t.Errorf("the topic has accepted a producer, and has %d partitions after a rebuild", got)
		}
	})
}
