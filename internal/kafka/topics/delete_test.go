package topics

import (
	"context"
	"errors"
	"fmt"
	"testing"
	"time"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/catalog/verbs"
	"github.com/strandline/strandline/internal/harness/sitetest"
	"github.com/strandline/strandline/localtier"
)

func TestLargeDeletionKeepsItsProgress(t *testing.T) {
	inTopicSite(t, 2, func(t *testing.T, x *topicSite) {
		const partitions = 4000
		x.start().Stop()
		budget := 1000
		x.Cat = verbs.Around(x.Cat, func(ctx context.Context, _ verbs.Verb, do func(context.Context) error) error {
			if budget--; budget < 0 {
				return catalog.ErrUnavailable
			}
			return do(ctx)
		})
		s := x.command()
		sitetest.Must(s.CreateTopic(t.Context(), NewTopic{Name: "orders", Partitions: partitions}))(t)
		budget = 300
		x.Want(s.DeleteTopic(t.Context(), "orders"), ErrTopicDeleting)
		budget = 2 * partitions
		if left := len(sitetest.Must(s.Definition(t.Context(), "orders"))(t).Pending); left > partitions-deletePage {
			t.Errorf("%d partitions are still pending", left)
		}
		x.Must(s.DeleteTopic(t.Context(), "orders"))
	})
}

func TestDeletionsOutliveTheirRequest(t *testing.T) {
	inTopicSite(t, 2, func(t *testing.T, x *topicSite) {
		w, _ := x.start(0), x.start(1)
		var names []string
		for i := range 30 {
			names = append(names, fmt.Sprint("t", i))
			w.create(names[i], 2)
		}
		expired, cancel := context.WithCancel(t.Context())
		cancel()
		results := w.DeleteTopics(expired, append([]string{"missing"}, names...))
		x.Want(results[0], ErrNoTopic)
		for _, err := range results[1:] {
			x.Want(err, ErrTopicDeleting)
		}
		time.Sleep(topicsStepTime)
		if left := sitetest.Must(w.Definitions(t.Context()))(t); len(left) > 0 {
			t.Errorf("%d topics remain", len(left))
		}
	})
}

func TestDeletionWaitsForMirroredRows(t *testing.T) {
	inTopicSite(t, 1, func(t *testing.T, x *topicSite) {
		x.EnableMirror()
		w := x.start()
		w.create("orders", 1)
		w.produce(3)
		w.Kill()
		time.Sleep(2 * localtier.DefaultLeaseTime)
		x.Want(x.command().DeleteTopic(t.Context(), "orders"), ErrTopicDeleting)
		w = x.start()
		time.Sleep(3 * topicsPoll)
		w.create("orders", 1)
		w.wantRange(0, 0)
	})
}

func TestDeleteTopicsWithARivalAndARepeatedName(t *testing.T) {
	inTopicSite(t, 1, func(t *testing.T, x *topicSite) {
		w := x.start()
		for _, name := range []string{"a", "b", "c", "d"} {
			w.create(name, 1)
		}
		w.Stop()
		rival := x.command()
		x.Cat = verbs.Around(x.Cat, func(ctx context.Context, _ verbs.Verb, do func(context.Context) error) error {
			if sitetest.Must(rival.Definition(t.Context(), "b"))(t).Deleting { // before the marks are journaled
				x.Must(rival.DeleteTopic(t.Context(), "b"))
			}
			return do(ctx)
		})
		for _, names := range [][]string{{"a", "b", "c"}, {"d", "d"}} {
			x.Must(errors.Join(x.command().DeleteTopics(t.Context(), names)...))
		}
		if left := sitetest.Must(rival.Definitions(t.Context()))(t); len(left) > 0 {
			t.Errorf("%v remain", left)
		}
	})
}
