package topics

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/strandline/strandline/internal/broker"
	"github.com/strandline/strandline/internal/harness/sitetest"
	"github.com/strandline/strandline/internal/rowformat"
	"github.com/strandline/strandline/internal/streams/erasesearch"
	"github.com/strandline/strandline/internal/streams/erasure"
)

// withField is a request for the rows of stream s that have the number 42 at a path.
func withField(t *testing.T, path string) broker.Erase {
	m := sitetest.Must(rowformat.NewMatcher(rowformat.Criteria{Where: map[string][]string{path: {"42"}}}))(t)
	return broker.Erase{Stream: "s", Reference: "T-1", NewMatch: m.NewEraseMatch, Values: 1, Fields: func() (seen, unseen []string) {
		if unseen = m.UnseenPaths(); len(unseen) > 0 {
			return nil, unseen
		}
		return []string{path}, nil
	}}
}

func TestEraseRefusesAFieldThatNoRowHasUnlessItWasErased(t *testing.T) {
	inTopicSite(t, 1, func(t *testing.T, x *topicSite) {
		w := x.start()
		w.appendWords("s", `{"id":42} {"other":1}`)
		x.Want(sitetest.ErrOf(w.caller.Erase(t.Context(), withField(t, "ID"))), broker.ErrInvalid)
		if all := sitetest.Must(erasure.Receipts(t.Context(), x.Cat))(t); len(all) > 0 {
			t.Fatalf("a refusal has a receipt: %+v", all)
		}
		w.mustErase(t, withField(t, "id"))
		repeated := withField(t, "id")
		repeated.Reference = ""
		if got := w.mustErase(t, repeated); got.Rows != 0 || len(got.MissingFields) > 0 {
			t.Fatalf("%+v", got)
		}
		w.appendWords("s", "text")
		x.Want(sitetest.ErrOf(w.caller.Erase(t.Context(), withField(t, "ID"))), broker.ErrInvalid)

		w.appendWords("s", "\x00\x00\x00\x00\x01\xff")
		if got := w.eraseUnchecked(t, withField(t, "ID")); !slices.Equal(got.MissingFields, []string{"ID"}) {
			t.Fatalf("a row that was not decoded can have the field: %+v", got)
		}
	})
}

func TestEraseCanBeRepeatedAfterItsTopicIsDeleted(t *testing.T) {
	inTopicSite(t, 1, func(t *testing.T, x *topicSite) {
		w := x.start()
		w.create("orders", 1)
		w.produceKeyed(nil, "ann bob")
		q := containing("ann", broker.Erase{Topic: "orders"})
		w.mustErase(t, q)
		x.Must(w.DeleteTopic(t.Context(), "orders"))
		w.mustErase(t, q)
	})
}

func TestEraseReviewsOnlyRowsThatWereListed(t *testing.T) {
	inTopicSite(t, 1, func(t *testing.T, x *topicSite) {
		w := x.start()
		w.appendWords("s", "ann ? bob")
		q := containing("ann", broker.Erase{Stream: "s", Reference: "T-1"})
		review := q
		review.KeepReviewed = true
		x.Want(sitetest.ErrOf(w.caller.Erase(t.Context(), review)), broker.ErrInvalid)
		x.wantErasedWords("s", "")

		w.eraseUnchecked(t, q)
		w.appendWords("s", "?")
		x.Want(sitetest.ErrOf(w.caller.Erase(t.Context(), review)), broker.ErrInvalid)
		w.eraseUnchecked(t, q)
		for range 2 {
			if got := w.mustErase(t, review); got.Reviewed != 2 || got.Unchecked != 0 || len(got.Receipt.Gaps()) > 0 {
				t.Fatalf("%+v", got)
			}
		}
		x.wantErasedWords("s", "ann")
	})
}

func TestEraseReviewsOnlyTheSameSearchAndRows(t *testing.T) {
	// The positions of 6,000 scattered rows do not fit a receipt.
	for _, uncertain := range []int{2, 6000} {
		inTopicSite(t, 1, func(t *testing.T, x *topicSite) {
			w := x.start()
			w.appendWords("s", strings.Repeat("? x ", uncertain))
			q := containing("ann", broker.Erase{Stream: "s", Reference: "T-1", Digest: 1})
			review, other := q, containing("bob", broker.Erase{Stream: "s", Reference: "T-1", Digest: 2, KeepReviewed: true})
			review.KeepReviewed = true
			refuses := func(what string, q broker.Erase) {
				t.Helper()
				if _, err := w.caller.Erase(t.Context(), q); !errors.Is(err, broker.ErrInvalid) {
					t.Errorf("%d rows, a review of %s: %v", uncertain, what, err)
				}
			}
			remove := func(position string) { w.mustErase(t, broker.Erase{Stream: "s", Positions: []string{position}}) }

			w.eraseUnchecked(t, q)
			refuses("another value", other)
			remove("1")
			w.appendWords("s", "? x")
			refuses("as many rows, of which one is new", review)

			w.eraseUnchecked(t, q)
			for range 2 {
				if got := w.mustErase(t, review); len(got.Receipt.Gaps()) > 0 {
					t.Errorf("%d rows: the review has left %v", uncertain, got.Receipt.Gaps())
				}
			}
			refuses("another value, after a finished review", other)
			remove("3")
			w.mustErase(t, review)
			w.appendWords("s", "?")
			refuses("a new row, after a finished review", review)
		})
	}
}

func TestDryRunShowsMatchedSupersededAndUncertainRows(t *testing.T) {
	inTopicSite(t, 2, func(t *testing.T, x *topicSite) {
		w := x.start()
		sitetest.Must(w.CreateTopic(t.Context(), NewTopic{Name: "orders", Partitions: 1, Configs: map[string]string{"cleanup.policy": "compact"}}))(t)
		w.produceKeyed(nil, "a1 b1 a2X")
		w.appendWords("s", "bob ? bob X bob")
		var shown []string
		w.eraseUnchecked(t, containing("X", broker.Erase{Prefix: new(""), DryRun: true, Show: func(r *erasesearch.FoundRow) error {
			shown = append(shown, fmt.Sprint(string(r.Row.Payload), " ", r.Superseded, " ", r.Doubt))
			return nil
		}}))
		if want := []string{"? false cannot tell", "X false ", "a1 true ", "a2X false "}; !slices.Equal(shown, want) {
			t.Fatalf("got %q, want %q", shown, want)
		}
	})
}
