package httpapi

import (
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/strandline/strandline/catalog"
	sdk "github.com/strandline/strandline/client"
	"github.com/strandline/strandline/internal/catalog/statetable"
	"github.com/strandline/strandline/internal/streams/erasure"
	"github.com/strandline/strandline/segment"
)

// newReceiptTeams has the format level of receipts.
func newReceiptTeams(t *testing.T) *teams {
	x := newTeams(t)
	_, err := x.near.site.cat.UpdateState(t.Context(), catalog.StateChange{Key: statetable.RebuildAfter06, Value: []byte("1"), Expect: catalog.AnyVersion})
	x.near.site.must(err)
	return x
}

// appendRows leaves n rows unpublished, and returns the stream's path.
func (x *teams) appendRows(prefix string, shard segment.Shard, n int) string {
	_, path := x.stream(prefix, shard)
	for range n {
		x.want(200, "root", "POST "+path+"/rows?ack=local", "row")
	}
	return path
}

// purge returns the receipt of a request.
func (x *teams) purge(token, request, body string) (r sdk.Receipt) {
	x.t.Helper()
	var done struct{ Receipt string }
	x.near.site.must(json.Unmarshal([]byte(x.want(200, token, request, body)), &done))
	x.near.site.must(json.Unmarshal([]byte(x.want(200, token, "GET /v1/receipts/"+done.Receipt, "")), &r))
	return r
}

func (x *teams) receiptIDs(token, query string) (ids []string) {
	x.t.Helper()
	for after := ""; ; {
		var page receiptPage
		x.near.site.must(json.Unmarshal([]byte(x.want(200, token, "GET /v1/receipts?limit=2&after="+after+query, "")), &page))
		for _, r := range page.Receipts {
			ids = append(ids, r.ID)
		}
		if after = page.Next; after == "" {
			return ids
		}
	}
}

func TestPurgesCountTheirRows(t *testing.T) {
	x := newReceiptTeams(t)
	whole, cut, dated := x.appendRows("a/whole", 1, 3), x.appendRows("a/cut", 0, 5), x.appendRows("a/dated", 1, 2)
	between := time.Now().UTC().Format(time.RFC3339Nano)
	x.appendRows("a/dated", 1, 4)
	x.appendRows("c/many", 0, 2)
	x.appendRows("c/many", 1, 7)
	var ids []string
	for _, c := range []struct{ request, body, want string }{
		{"DELETE " + whole + "?", "", "purge: 3 in 1"},
		{"POST " + cut + "/trim?", `{"below":4}`, "trim: 3 in 1"},
		{"POST " + dated + "/trim?", `{"before":"` + between + `"}`, "trim: 2 in 1"},
		{"DELETE /v1/streams?prefix=c/&", "", "purge: 9 in 2"},
	} {
		for range 2 { // the repeat continues the receipt
			r := x.purge("a", c.request+"purge=true&reference=T-81", c.body)
			if got := fmt.Sprintf("%s: %d in %d", r.Kind, r.Rows, r.Streams); got != c.want || r.RowsEstimated {
				t.Errorf("%s: %+v, want %s", c.request, r, c.want)
			}
			if r.State != sdk.ReceiptPending || r.RequestedBy != "token a" || r.Reference != "T-81" || len(r.NotCovered) != 4 || r.Deadline.Sub(r.RequestedAt) != 3*siteGrace+30*time.Second {
				t.Errorf("%s: %+v", c.request, r)
			}
			ids = append(ids, r.ID)
		}
	}
	slices.Reverse(ids)
	if got := x.receiptIDs("viewer", "&reference=T-81&state=pending"); len(got) != 4 || !slices.Equal(got, slices.Compact(ids)) {
		t.Errorf("the receipts are %q, want %q", got, ids)
	}
	x.appendRows("a/whole", 1, 2)
	if r := x.purge("a", "DELETE "+whole+"?purge=true&reference=T-81", ""); r.Rows != 5 {
		t.Errorf("after two more rows, the receipt is %+v", r)
	}
	records, err := catalog.AllState(t.Context(), x.near.site.cat, statetable.Erasure)
	x.near.site.must(err)
	for _, r := range records {
		if text := r.Key + string(r.Value); strings.Contains(text, "whole") || strings.Contains(text, "many") || strings.Contains(text, "unfinished") {
			t.Errorf("a record names a stream, or is unfinished: %q", text)
		}
	}
}

func TestALimitedTokenSeesOnlyItsOwnReceipts(t *testing.T) {
	x := newReceiptTeams(t)
	own := x.purge("a", "DELETE "+x.appendRows("a/", 0, 1)+"?purge=true&reference=T-1", "")
	other := x.purge("b", "DELETE "+x.appendRows("b/", 0, 1)+"?purge=true&reference=T-1", "")
	if got := x.receiptIDs("a", "&reference=T-1"); !slices.Equal(got, []string{own.ID}) {
		t.Errorf("a limited token sees %q, want only %q", got, own.ID)
	}
	x.want(404, "a", "GET /v1/receipts/"+other.ID, "")
	x.want(404, "root", "GET /v1/receipts/T-1", "")
	x.want(400, "root", "GET /v1/receipts?state=done", "")
	if got := x.receiptIDs("root", ""); len(got) != 2 {
		t.Errorf("an unlimited token sees %q", got)
	}
}

func TestARefusedPurgeLeavesNoReceipt(t *testing.T) {
	x := newReceiptTeams(t)
	path := x.appendRows("a/", 0, 2)
	x.appendRows("a/", 1, 1)
	x.want(400, "root", "DELETE "+path+"?reference=T-1", "")
	x.want(400, "root", "DELETE "+path+"?purge=true&reference=two%0Alines", "")
	x.want(412, "root", "DELETE "+path+"?purge=true&if_last=1.1", "")
	x.want(404, "root", "DELETE /v1/streams/missing?purge=true", "")
	x.want(409, "root", "POST "+path+"/trim?purge=true", `{"below":9}`)
	x.want(200, "root", "DELETE /v1/streams?prefix=a/&purge=true&dry_run=true&reference=T-1", "")
	x.far.Close()
	x.near.closeIdleConnections()
	x.want(409, "root", "DELETE /v1/streams?prefix=a/&purge=true&reference=T-1", "")
	records, err := catalog.AllState(t.Context(), x.near.site.cat, statetable.Erasure)
	if err != nil || len(records) > 0 {
		t.Errorf("refused requests left %v, %v", records, err)
	}
}

func TestAPurgeRecordsItsTokensLimit(t *testing.T) {
	x := newReceiptTeams(t)
	x.appendRows("a/", 0, 1)
	x.appendRows("ab/", 0, 1)
	const request = "DELETE /v1/streams?prefix=a&purge=true&reference=T-1"
	isLimit := func(r sdk.ReceiptReason) bool { return r.Code == "limited-token" }
	limited := x.purge("a", request, "")
	if !slices.Equal(limited.LimitedTo, []string{"a/"}) || !slices.ContainsFunc(limited.Reasons, isLimit) {
		t.Fatalf("receipt: %+v", limited)
	}
	wider := x.purge("root", request, "")
	var after sdk.Receipt
	x.near.site.must(json.Unmarshal([]byte(x.want(200, "a", "GET /v1/receipts/"+limited.ID, "")), &after))
	if after.ResolvedBy != wider.ID || slices.ContainsFunc(after.Reasons, isLimit) || len(x.receiptIDs("root", "&state=partial")) > 0 {
		t.Errorf("after a purge without the limit: %+v", after)
	}
}

func TestOnlyACompleteReceiptHasATimeOfCompletion(t *testing.T) {
	t.Parallel()
	now := time.Now()
	for _, state := range []erasure.State{erasure.Partial, erasure.Complete} {
		out := receiptOut(&erasure.Receipt{State: state, Completed: now}, now)
		if out.CompletedAt.IsZero() != (state == erasure.Partial) {
			t.Errorf("receipt: %+v", out)
		}
	}
}
