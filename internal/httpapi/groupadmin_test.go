package httpapi

import (
	"net/url"
	"slices"
	"strings"
	"testing"

	"github.com/strandline/strandline/internal/kafka/topics"
	"github.com/strandline/strandline/segment"
)

func TestGroupRoutesAcrossWriters(t *testing.T) {
	x := newTeams(t)
	for _, p := range []*peer{x.near, x.far} {
		p.site.must(p.served.Stack.Topics.Enable(t.Context(), topics.Options{Advertise: "broker.invalid:9092", Prefix: "a/"}))
	}
	has := func(request, part string, times int) {
		t.Helper()
		if got := x.want(200, "a", request, ""); strings.Count(got, part) != times {
			t.Errorf("%s: want %s %d times in %s", request, part, times, got)
		}
	}
	x.want(200, "root", "PUT /v1/topics/t?partitions=8", "")
	for shard, end := range []string{"1", "2"} {
		for _, partition := range "01234567" {
			x.want(200, "root", "POST /v1/streams/a%2Ft%2F"+string(partition)+"/rows?ack=local", "row")
		}
		has("GET /v1/topics/t", `"unpublished":true`, 8)
		name, _ := x.stream("../&\x1b\xff", segment.Shard(shard))
		group := "/v1/group?name=" + url.QueryEscape(name)
		x.want(404, "a", "POST "+group+"&to=latest&topics=t", "")
		x.want(400, "a", "POST "+group+"&to=latest&topics=", "")
		has("POST "+group+"&to=latest&topics=t&create=true", `"old":-1,"new":`+end, 8)
		has("POST "+group+"&to=earliest&topics=t:1,2+t:7", `"old":`+end+`,"new":0`, 3)
		has("GET /v1/topics/t?first=6&limit=3", `"records":`+end+`,"bytes":`, 2)
		has("GET /v1/topics/t", "unpublished", 0)
		for _, token := range []string{"b", "a-app"} {
			x.want(403, token, "POST "+group+"&to=0", "")
			x.want(403, token, "DELETE "+group, "")
			if got := x.want(200, token, "GET /v1/groups/list", ""); strings.Contains(got, "state") {
				t.Errorf("%s sees %s", token, got)
			}
		}
		before := x.far.forwarded.Load()
		if has("GET "+group, `"state":"Empty"`, 1); int(x.far.forwarded.Load()-before) != shard {
			t.Errorf("the coordinator of shard %d did not respond", shard)
		}
	}
	_, next, _ := strings.Cut(x.want(200, "a", "GET /v1/groups/list?limit=1", ""), `"next":"`)
	has("GET /v1/groups/list?after="+strings.Trim(next, "\"}\n"), "state", 1)

	x.far.Close()
	name, _ := x.stream("g", 0)
	x.want(409, "a", "POST /v1/group?to=latest&topics=t&create=true&name="+name, "")
	has("POST /v1/group?to=earliest&topics=t&create=true&name="+name, `"old":-1,"new":0`, 8)
}

func FuzzResetQuery(f *testing.F) {
	for _, list := range []string{"t", "t:0,1 u", "t:", "t t:1", "t:1 t", " ", "t:-1"} {
		f.Add("latest", list)
	}
	f.Fuzz(func(t *testing.T, to, list string) {
		r, err := resetOf(url.Values{"to": {to}, "topics": {list}})
		if err != nil {
			return
		}
		if len(r.Topics) == 0 || r.To.Offset < 0 && to != "earliest" && to != "latest" {
			t.Fatalf("%+v", r)
		}
		for name, indexes := range r.Topics {
			if (len(indexes) == 0) != slices.Contains(strings.Split(list, " "), name) {
				t.Errorf("%q selects %v of %q", list, indexes, name)
			}
		}
	})
}
