package httpapi

import (
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/broker"
	"github.com/strandline/strandline/internal/catalog/statetable"
	"github.com/strandline/strandline/internal/recovery/journal"
	"github.com/strandline/strandline/internal/streams/streamops"
)

// deletes describes each delete on every page of a query.
func (x *teams) deletes(token, query string) (all []string) {
	x.t.Helper()
	for before := int64(0); ; {
		var page broker.DeletesPage
		x.near.site.must(json.Unmarshal([]byte(x.want(200, token, fmt.Sprintf("GET /v1/deletes?limit=2&before=%d%s", before, query), "")), &page))
		for i := range page.Deletes {
			all = append(all, describeDelete(&page.Deletes[i]))
		}
		if before = page.Next; before == 0 {
			return all
		}
	}
}

func describeDelete(d *broker.ListedDelete) string {
	parts := []string{d.Kind, d.Name, d.By, d.Reference}
	if d.Streams != nil {
		parts = append(parts, fmt.Sprint("streams=", *d.Streams))
	}
	if d.Rows != nil {
		parts = append(parts, fmt.Sprint("rows=", *d.Rows))
	}
	if d.Uncertain {
		parts = append(parts, "uncertain")
	}
	return strings.Join(strings.Fields(strings.Join(parts, " ")), " ")
}

func TestDeletesStayWithinATokensLimits(t *testing.T) {
	x := newReceiptTeams(t)
	names := x.fill("shared", "a/jobs/", "a/logs/", "b/", "c/", "cc/")
	_, trimmed := x.stream("a/logs/", 1)
	x.want(200, "a", "DELETE /v1/streams?prefix=a/jobs/&purge=true&reference=T-1", "")
	x.want(200, "root", "POST "+trimmed+"/trim?purge=true&reference=T-2", `{"before":"2200-01-01"}`)
	x.want(200, "root", "DELETE /v1/streams?prefix=b/", "")
	x.want(200, "root", "DELETE /v1/streams?prefix=c", "")
	own := "delete-prefix a/jobs/ token a T-1 streams=2 rows=2"
	for _, c := range []struct {
		token, query string
		want         []string
	}{
		{"viewer", "", []string{"delete-prefix c token root streams=4", "delete-prefix b/ token root streams=2", "trim " + names[3] + " token root T-2 rows=1", own}},
		{"a", "", []string{"delete-prefix c", "trim " + names[3], own}},
		{"b", "", []string{"delete-prefix b/ streams=2"}},
		{"root", "&stream=a/jobs/0", []string{own}},
		{"root", "&stream=a/jobs", nil},
	} {
		if got := x.deletes(c.token, c.query); !slices.Equal(got, c.want) {
			t.Errorf("%s%s sees %q, want %q", c.token, c.query, got, c.want)
		}
	}
	x.want(400, "root", "GET /v1/deletes?stream=a&prefix=a", "")
	x.want(400, "root", "GET /v1/deletes?before=x", "")

	// The two writers' events remain one delete without their prefix.
	rows, err := x.near.site.cat.AuditRows(t.Context(), 0, MaxPage)
	x.near.site.must(err)
	for i := range rows {
		rows[i] = journal.EraseName(rows[i], func(name string) bool { return name == "a/jobs/" })
	}
	_, err = x.near.site.cat.ForgetStreams(t.Context(), catalog.ForgetBatch{Events: rows})
	x.near.site.must(err)
	if got, want := x.deletes("a", ""), "delete-prefix token a T-1 streams=2 rows=2"; len(got) != 3 || got[2] != want {
		t.Errorf("after the purge: %q, want %q", got, want)
	}
}

func TestFinishedPurgesKeepTheirReceipts(t *testing.T) {
	x := newReceiptTeams(t)
	x.fill("shared", "a/", "b/", "c/")
	_, single := x.stream("a/", 1)
	x.want(200, "root", "DELETE "+single+"?purge=true&reference=T-1", "")
	x.want(200, "root", "DELETE /v1/streams?prefix=b/&purge=true&reference=T-2", "")
	x.want(200, "root", "DELETE /v1/streams?prefix=c/&purge=true&reference=T-3", "")
	rows, err := x.near.site.cat.AuditRows(t.Context(), 0, MaxPage)
	x.near.site.must(err)
	for i := range rows {
		rows[i] = journal.EraseName(rows[i], func(string) bool { return true })
	}
	_, err = x.near.site.cat.ForgetStreams(t.Context(), catalog.ForgetBatch{Events: rows})
	x.near.site.must(err)
	want := []string{"delete-prefix token root T-3 streams=2 rows=2", "delete-prefix token root T-2 streams=2 rows=2", "delete token root T-1 streams=1 rows=1"}
	if got := x.deletes("root", ""); !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}

func TestARepeatedDeleteIsRecordedOnlyIfItAddsSomething(t *testing.T) {
	x := newReceiptTeams(t)
	name := x.fill("shared", "a/")[0]
	_, path := x.stream("a/", 0)
	deleteAgain := func(query string, want int) {
		t.Helper()
		x.want(200, "root", "DELETE "+path+query, "")
		if got := x.deletes("root", ""); len(got) != want {
			t.Fatalf("got %q, want %d deletes", got, want)
		}
	}
	deleteAgain("", 1)
	deleteAgain("", 1)
	x.fill("local", "a/")
	deleteAgain("", 2)
	x.near.site.must(x.near.site.cat.Audit(t.Context(), "delete", name, "deleted by token t; the request failed, and may not have been applied"))
	deleteAgain("", 4)
	deleteAgain("", 4)
	deleteAgain("?purge=true", 5)
}

func TestDeletesReadEveryFormOfEvent(t *testing.T) {
	x := newTeams(t)
	var want []string
	for _, e := range [][4]string{
		{"delete", "old", "deleted", "delete old streams=1"},
		{"delete", "s", "deleted by token t; the request failed, and may not have been applied", "delete s token t streams=1 uncertain"},
		{"erase", "ID", `1,200 rows erased for reference "sent by \"x\"" by local user a by b`, "erase local user a by b rows=1200"},
		{streamops.IdleEvent, "wf/", "3 idle streams deleted", "delete-idle wf/ streams=3"},
		{"delete-prefix", "crashed/", "delete started by token t", "delete-prefix crashed/ token t uncertain"},
		{"delete-prefix", "big/", "delete started by token t", ""},
		{"cursor-delete", "s", `cursor "c" deleted by token t`, ""},
		{"delete-prefix", "big/", "4,001 streams deleted by token t", "delete-prefix big/ token t streams=4001"},
	} {
		x.near.site.must(x.near.site.cat.Audit(t.Context(), e[0], e[1], e[2]))
		if e[3] != "" {
			want = slices.Insert(want, 0, e[3])
		}
	}
	if got := x.deletes("root", ""); !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}

func TestForwardedDeletesNameTheClient(t *testing.T) {
	t.Parallel()
	x := &teams{t: t}
	x.near, x.far = newPeerPair(t)
	names := x.fill("shared", "a/", "b/", "c/")
	_, far := x.stream("a/", 1)
	x.want(200, "", "DELETE "+far, "")
	x.want(200, "", "DELETE /v1/streams?prefix=b/", "")
	x.want(200, "", "DELETE /v1/streams?prefix=c/", "", LocalUserHeader, "ann@desk")
	const client = " 192.0.2.1 (no authentication) " // the RemoteAddr that httptest fills in
	want := []string{"delete-prefix c/ local user ann@desk streams=2", "delete-prefix b/" + client + "streams=2", "delete " + names[1] + client + "streams=1"}
	if got := x.deletes("", ""); !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}

func TestLocalUserIsRecordedAfterTheToken(t *testing.T) {
	x := newReceiptTeams(t)
	request := "DELETE " + x.appendRows("b/s", 1, 1) + "?purge=true&reference=T-1"
	x.want(200, "root", request, "", LocalUserHeader, "ann@desk")
	if got := x.deletes("root", ""); len(got) != 1 || !strings.Contains(got[0], " token root for local user ann@desk T-1") {
		t.Errorf("the deletes are %q", got)
	}
	x.want(200, "root", request, "", LocalUserHeader, "ann@laptop")
	if ids := x.receiptIDs("root", ""); len(ids) != 1 {
		t.Errorf("a retry from another machine has left the receipts %q, want one", ids)
	}
	x.want(200, "a", "DELETE "+x.appendRows("a/s", 1, 1)+"?purge=true", "", LocalUserHeader, "bob@desk")
	if ids := x.receiptIDs("a", ""); len(ids) != 1 {
		t.Errorf("a limited token finds the receipts %q, want its own", ids)
	}
}

func TestPurgeRetriedFromAnotherAddressKeepsItsReceipt(t *testing.T) {
	t.Parallel()
	x := &teams{t: t}
	x.near, x.far = newPeerPair(t)
	_, err := x.near.site.cat.UpdateState(t.Context(), catalog.StateChange{Key: statetable.RebuildAfter06, Value: []byte("1"), Expect: catalog.AnyVersion})
	x.near.site.must(err)
	request := "DELETE " + x.appendRows("a", 0, 1) + "?purge=true&reference=T-1"
	x.want(200, "", request, "")
	x.want(200, "", request, "", forwardHeader, forwardDone, clientHeader, "192.0.2.2")
	if ids := x.receiptIDs("", ""); len(ids) != 1 {
		t.Errorf("receipts %q, want one", ids)
	}
}
