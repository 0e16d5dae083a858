package erasure

import (
	"encoding/json"
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/segment"
)

func rowsAt(seqs ...segment.Seq) []Entry {
	var b SeqsBuilder
	for _, seq := range seqs {
		b.Add(seq)
	}
	return []Entry{{Chain: segment.Chain{Epoch: 1}, Stream: 7, Seqs: b.Seqs()}}
}

// search commits a request that begins now, unless it says otherwise.
func (s *receiptStore) search(by, reference string, q Search) Receipt {
	s.t.Helper()
	if q.Began.IsZero() {
		now, err := s.Now(s.t.Context())
		s.commit(nil, err)
		q.Began = now
	}
	s.requests++
	r := Receipt{ID: fmt.Sprintf("%08x", s.requests), Kind: KindErase, Reference: reference, RequestedBy: by}
	for _, e := range q.Erased {
		r.Rows += e.Seqs.Count()
	}
	r, changes, err := PrepareReceipt(s.t.Context(), s, r, Work{Serial: uint64(s.requests)}, q)
	s.commit(changes, err)
	return r
}

// finishAll does what an auditor does once no bucket has a copy.
func (s *receiptStore) finishAll() {
	s.t.Helper()
	tasks, err := Tasks(s.t.Context(), s, "")
	s.commit(nil, err)
	for i := range tasks {
		tasks[i].Finish()
		s.commit(tasks[i].Save())
	}
}

// read returns a receipt, which the listing must show alike.
func (s *receiptStore) read(id string) Receipt {
	s.t.Helper()
	found, err := Find(s.t.Context(), s, id)
	s.commit(nil, err)
	all, err := Receipts(s.t.Context(), s)
	s.commit(nil, err)
	i := slices.IndexFunc(all, func(r Receipt) bool { return r.ID == id })
	if len(found) != 1 || i < 0 || all[i].State != found[0].State || !slices.Equal(all[i].Gaps(), found[0].Gaps()) {
		s.t.Fatalf("receipt %s is %+v, and listed among %+v", id, found, all)
	}
	return found[0]
}

func gapCodes(r Receipt) (codes []string) {
	for _, gap := range r.Gaps() {
		codes = append(codes, gap.Code)
	}
	return codes
}

func TestOnlyTheRestOrAReviewCompletesAPartialReceipt(t *testing.T) {
	t.Parallel()
	ann, bob := []byte("ann"), []byte("bob")
	uncertain := Search{Digest: ann, Uncertain: 2, Kept: rowsAt(3, 9)}
	limited := Search{Digest: ann, LimitedTo: []string{"team/"}}
	review := func(s Search) Search { s.Reviewed = true; return s }
	for name, c := range map[string]struct {
		first     Search
		later     []Search
		reference string
		gap       string
	}{
		"nothing later":                 {first: uncertain, gap: GapUncertain},
		"the same result":               {first: uncertain, later: []Search{uncertain}, gap: GapUncertain},
		"another value":                 {first: uncertain, later: []Search{{Digest: bob, Erased: rowsAt(4)}}, gap: GapUncertain},
		"a review of another value":     {first: uncertain, later: []Search{{Digest: bob, Uncertain: 2, Kept: rowsAt(3, 9), Reviewed: true}}, gap: GapUncertain},
		"one of two rows, twice":        {first: uncertain, later: []Search{{Erased: rowsAt(3)}, {Erased: rowsAt(3)}}, gap: GapUncertain},
		"another reference":             {first: uncertain, later: []Search{{Digest: ann}}, reference: "T-2", gap: GapUncertain},
		"a search that began earlier":   {first: uncertain, later: []Search{{Digest: ann, Began: time.Unix(1, 0)}}, gap: GapUncertain},
		"a narrower token":              {first: uncertain, later: []Search{limited}, gap: GapUncertain},
		"rows that are no longer those": {first: uncertain, later: []Search{{Digest: ann, Uncertain: 2, Kept: rowsAt(9, 12)}, {Erased: rowsAt(3, 9)}}, gap: GapUncertain},
		"positions that were not kept":  {first: Search{Uncertain: 3, Kept: rowsAt(3, 9)}, later: []Search{{Erased: rowsAt(3, 9)}}, gap: GapUncertain},
		"both rows, one by one":         {first: uncertain, later: []Search{{Erased: rowsAt(3)}, {Digest: bob, Erased: rowsAt(9, 10)}}},
		"a repeat without gaps":         {first: uncertain, later: []Search{{Digest: ann}}},
		"a review":                      {first: uncertain, later: []Search{review(uncertain)}},
		"damage":                        {first: Search{Digest: ann, Unreadable: 5}, later: []Search{{Erased: rowsAt(3)}}, gap: GapUnreadable},
		"a review of a quarantine":      {first: Search{Digest: ann, Unseen: 1}, later: []Search{{Digest: ann, Unseen: 1, Reviewed: true}}, gap: GapUnseen},
		"a review of a limit":           {first: limited, later: []Search{review(limited)}, gap: GapLimited},
		"another limited token":         {first: limited, later: []Search{{Digest: ann, LimitedTo: []string{"other/"}}}, gap: GapLimited},
		"an unlimited token":            {first: limited, later: []Search{{Digest: ann}}},
	} {
		for _, by := range []string{"first", "other"} {
			t.Run(name+" by "+by, func(t *testing.T) {
				s := newReceiptStore(t)
				id := s.search("first", "T-1", c.first).ID
				s.finishAll()
				for _, q := range c.later {
					s.search(by, max(c.reference, "T-1"), q)
					if s.read(id).State == Complete {
						t.Fatal("the receipt is complete before an auditor has checked the later request's rows")
					}
					s.finishAll()
				}
				r := s.read(id)
				if !slices.Equal(r.Coverage.LimitedTo, c.first.LimitedTo) {
					t.Errorf("the limit is %q", r.Coverage.LimitedTo)
				}
				if c.gap != "" && (r.State != Partial || !slices.Equal(gapCodes(r), []string{c.gap})) {
					t.Errorf("the receipt is %s with %v, want partial with %s", r.State, r.Gaps(), c.gap)
				}
				if c.gap == "" && (r.State != Complete || r.Unchecked > 0 || r.Coverage.Fingerprint != 0 || s.count(keptKeys) > 0) {
					t.Errorf("want a complete receipt that keeps nothing of the search: %+v", r)
				}
			})
		}
	}
}

func TestAReviewByIDRecordsWhoAndWhen(t *testing.T) {
	s := newReceiptStore(t)
	q := Search{Digest: []byte("ann"), Uncertain: 2, Unreadable: 1}
	id := s.search("first", "", q).ID
	q.Reviewed = true
	later := s.search("lawyer", id, q)
	s.finishAll()
	r := s.read(id)
	review := r.Coverage.Review
	if r.State != Complete || review.By != "lawyer" || review.Rows != 3 || !review.At.Equal(later.Requested) || r.Coverage.ResolvedBy != later.ID {
		t.Errorf("receipt: %+v", r)
	}
}

// completeAs070 stores a receipt as an auditor of release 0.7.0 does, with the fields that it knows.
func (s *receiptStore) completeAs070(r *Receipt) {
	s.t.Helper()
	value, err := json.Marshal(map[string]any{
		"id": r.ID, "reference": r.Reference, "kind": r.Kind, "state": "complete", "unchecked": r.Unchecked, "selection": r.Selection, "requested_at": r.Requested,
	})
	s.commit([]catalog.StateChange{
		{Key: receiptKeys + r.ID, Value: value, Expect: catalog.AnyVersion},
		{Key: progressKeys + r.ID, Delete: true, Expect: catalog.AnyVersion},
	}, err)
}

func TestRelease070CannotCompleteAReceiptWithGaps(t *testing.T) {
	s := newReceiptStore(t)
	limited := s.search("team", "T-1", Search{LimitedTo: []string{"team/"}})
	old := Receipt{ID: "20200101T000000Z-01", Kind: KindErase, Reference: "T-2", Unchecked: 4}
	other := Receipt{ID: "20200101T000000Z-02", Kind: KindErase, Reference: "T-2", Unchecked: 4, Selection: 1}
	for _, r := range []*Receipt{&limited, &old, &other} {
		s.completeAs070(r)
	}
	s.search("root", "T-2", Search{Digest: []byte("ann"), Erased: rowsAt(1, 2, 3, 4)})
	s.finishAll()
	if n, err := CountPartial(t.Context(), s); n != 3 || err != nil || !slices.Equal(gapCodes(s.read(old.ID)), []string{GapUnchecked}) {
		t.Fatalf("%d receipts are partial, want 3: %v", n, err)
	}
	s.search("root", "T-2", Search{Digest: []byte("ann"), Uncertain: 4, Reviewed: true})
	s.finishAll()
	if r := s.read(old.ID); r.State != Complete || r.Coverage.Review.Rows != 4 || s.read(other.ID).State != Partial {
		t.Errorf("after a review of its selection: %+v; of another selection: %+v", r, s.read(other.ID))
	}
}

func TestPartialReceiptsHaveABoundOfTheirOwn(t *testing.T) {
	s := newReceiptStore(t)
	oldest := s.search("root", "T-0", Search{Uncertain: 1, Kept: rowsAt(1)})
	s.finishAll()
	added := 0
	prunedAfter := func(unchecked uint64) []Receipt {
		var changes []catalog.StateChange
		for range KeptReceipts {
			added++
			r := Receipt{ID: fmt.Sprintf("20990101T000000Z-%08x", added), State: Complete, Reference: "T", Unchecked: unchecked, Requested: oldest.Requested.Add(time.Hour)}
			value, err := json.Marshal(&r)
			s.commit(nil, err)
			changes = append(changes, catalog.StateChange{Key: receiptKeys + r.ID, Value: value})
		}
		s.commit(changes, nil)
		changes, withGaps, err := PreparePrune(t.Context(), s)
		s.commit(changes, err)
		return withGaps
	}
	if dropped := prunedAfter(0); len(dropped) > 0 || s.count(receiptKeys) != KeptReceipts+1 {
		t.Fatalf("complete receipts have displaced %+v", dropped)
	}
	if dropped := prunedAfter(1); len(dropped) != 1 || dropped[0].ID != oldest.ID || s.count(coverageKeys)+s.count(keptKeys) > 0 {
		t.Errorf("dropped: %+v", dropped)
	}
}

func TestKeptPositionsAreBounded(t *testing.T) {
	s := newReceiptStore(t)
	var seqs []segment.Seq
	for i := range segment.Seq(maxKeptBytes) {
		seqs = append(seqs, 2*i+1)
	}
	r := s.search("root", "T-1", Search{Uncertain: maxKeptBytes, Kept: rowsAt(seqs...)})
	if s.count(keptKeys) > 0 || r.Unchecked != maxKeptBytes {
		t.Errorf("receipt: %+v", r)
	}
}
