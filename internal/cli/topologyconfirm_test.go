package cli

import (
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/assign"
	"github.com/strandline/strandline/segment"
)

func TestReshardWarnings(t *testing.T) {
	writer := httptest.NewServer(http.NotFoundHandler())
	defer writer.Close()
	now := time.Date(2026, 3, 1, 12, 0, 0, 0, time.UTC)
	for name, tc := range map[string]struct {
		change  func(*assign.View)
		running int
		want    string
	}{
		"healthy":         {func(*assign.View) {}, 2, ""},
		"down, shared":    {func(v *assign.View) { v.Members[1].Age = time.Minute }, 1, ""},
		"down, local":     {func(v *assign.View) { v.Members[1].Age, v.Shards[1].Claim.Local = time.Minute, true }, 1, "30s (--drain)"},
		"static and auto": {func(v *assign.View) { v.Shards[1].Claim = assign.Claim{} }, 2, "without shard flags"},
		"only static ones": {func(v *assign.View) {
			v.Members, v.Shards[0].Claim, v.Shards[1].Claim = nil, assign.Claim{}, assign.Claim{}
		}, 2, ""},
	} {
		v := &assign.View{Now: now}
		for shard, id := range []string{"a", "b"} {
			owner := segment.UUID{1}
			v.Members = append(v.Members, assign.Member{ID: id})
			v.Shards = append(v.Shards, assign.Shard{
				Row:   catalog.ChainRow{Chain: segment.Chain{Epoch: 1, Shard: segment.Shard(shard)}, Owner: owner, Term: 1, Address: writer.URL, LeaseEnd: now.Add(time.Minute)},
				Claim: assign.Claim{Member: id, Owner: owner, Term: 1},
			})
		}
		tc.change(v)
		owners := checkOwners(t.Context(), v)
		got := strings.Join(owners.warnings(1, 30*time.Second), "\n")
		if owners.running != tc.running || owners.down != 2-tc.running || !strings.Contains(got, tc.want) || (got == "") != (tc.want == "") {
			t.Errorf("%s: %d running, %d down, warnings %q", name, owners.running, owners.down, got)
		}
	}
}
