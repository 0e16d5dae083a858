package httpapi

import (
	"context"
	"net/http"
	"net/url"
	"testing"
	"time"

	sdk "github.com/strandline/strandline/client"
)

// The new stream is uploaded at once, so that the catalog no longer shows the delete.
func TestFollowersOfEveryWriterAreToldOfADelete(t *testing.T) {
	t.Parallel()
	relay, owner := newPeerPair(t)
	ctx, cancel := context.WithTimeout(t.Context(), 30*time.Second)
	defer cancel()
	_, stream := nameOnShard("s", 1)
	owner.expect("POST "+stream+"/rows?ack=shared", "old", http.StatusOK, "")
	var followers []*following
	for _, p := range []*peer{owner, relay} {
		for _, events := range []bool{false, true} {
			f, refusal, err := followed(ctx, p.URL, stream+"/rows", nil, events)
			if err != nil || refusal != nil {
				t.Fatal(refusal, err)
			}
			defer func() { _ = f.body.Close() }()
			mustNext(t, f, "old")
			followers = append(followers, f)
		}
	}
	relay.expect("DELETE "+stream, "", http.StatusOK, "")
	owner.expect("POST "+stream+"/rows?ack=shared", "new", http.StatusOK, "")
	for i, f := range followers {
		if line, p, err := f.next(); err != nil || p == nil || p.Code != "deleted" || p.From != "1.2" {
			t.Errorf("follower %d got %+v, %+v, %v", i, line, p, err)
		}
	}
	mustNext(t, mustFollow(t, relay.URL, stream+"/rows", url.Values{"from": {"1.2"}}), "new")
}

func TestConsumerContinuesAfterADelete(t *testing.T) {
	t.Parallel()
	relay, owner := newPeerPair(t)
	ctx, cancel := context.WithTimeout(t.Context(), 30*time.Second)
	defer cancel()
	name, stream := nameOnShard("s", 1)
	c, err := sdk.New(sdk.Config{URL: relay.URL, HTTP: relay.Client()})
	relay.site.must(err)
	owner.expect("POST "+stream+"/rows", "old", http.StatusOK, "")
	var got string
	err = c.Consume(ctx, name, sdk.ConsumeOptions{Name: "c", Follow: true, Limit: 2}, func(rows []sdk.Row) error {
		if got = string(rows[0].Payload); got == "old" {
			owner.expect("DELETE "+stream, "", http.StatusOK, "")
			owner.expect("POST "+stream+"/rows", "new", http.StatusOK, "")
		}
		return nil
	})
	if err != nil || got != "new" {
		t.Errorf("the consumer ended with %q, %v", got, err)
	}
}

func TestIdleRuleRoutes(t *testing.T) {
	t.Parallel()
	a, _ := newPeerPair(t)
	const put = "PUT /v1/retention?prefix=wf/"
	a.expect(put+"&idle=7d&age=1d", "", http.StatusBadRequest, "not both")
	a.expect(put+"&idle=forever", "", http.StatusBadRequest, "idle=")
	a.expect(put+"&idle=168h", "", http.StatusOK, `{"prefix":"wf/","idle":"7d"}`)
	a.expect("GET /v1/retention", "", http.StatusOK, `[{"prefix":"wf/","idle":"7d"}]`)
	a.expect("POST /v1/streams/wf%2Fa/rows", "x", http.StatusOK, "")
	a.expect("GET /v1/streams?details=true", "", http.StatusOK, `"retention":{"prefix":"wf/","idle":"7d"}`)
}
