package cli

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/strandline/strandline/client"
	"github.com/strandline/strandline/internal/selftest/livecopy"
	"github.com/strandline/strandline/segment"
)

// TestSalvageSkipsAnAppendersRetry loses an acknowledged append and the response to the next one,
// so the new owner refuses the retry and the appender changes its producer.
func TestSalvageSkipsAnAppendersRetry(t *testing.T) {
	t.Parallel()
	tier, live, disk := shared(t), t.TempDir(), t.TempDir()
	cli(t, "", with([]string{"topology", "set", "--shards", "1"}, tier...)...).want(t, exitOK)
	old := startWriter(t, tier, live, "--segment-age", "1h", "--ack", "local")

	var owner atomic.Pointer[string]
	var loseResponse atomic.Bool
	owner.Store(&old.url)
	stored, failedOver := make(chan struct{}), make(chan struct{})
	proxy := &httputil.ReverseProxy{Rewrite: func(r *httputil.ProxyRequest) {
		target, _ := url.Parse(*owner.Load()) // a writer's own address
		r.SetURL(target)
	}}
	balancer := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if !loseResponse.Swap(false) {
			proxy.ServeHTTP(w, r)
			return
		}
		proxy.ServeHTTP(httptest.NewRecorder(), r)
		close(stored)
		select {
		case <-failedOver:
		case <-t.Context().Done():
		}
		panic(http.ErrAbortHandler)
	}))
	t.Cleanup(balancer.Close)

	c, err := client.New(client.Config{URL: balancer.URL})
	if err != nil {
		t.Fatal(err)
	}
	appender, results := c.NewAppender("s", client.AppendOptions{}), make(chan error, 3)
	send := func(payload string) {
		_, err := appender.Append(t.Context(), []segment.Row{{Payload: []byte(payload)}})
		results <- err
	}
	send("published")
	flushWriter(t, old.url)
	send("acknowledged")
	loseResponse.Store(true)
	go send("retried")
	<-stored
	stopOnError(t, livecopy.Dir(disk, live))
	next := startWriter(t, tier, t.TempDir(), "--steal", "--segment-age", "1h")
	owner.Store(&next.url)
	close(failedOver)
	for range cap(results) {
		if err := <-results; err != nil {
			t.Fatal(err)
		}
	}
	old.stop()
	<-old.done // it fails, because it is fenced
	old.done = nil

	cli(t, "", with([]string{"writer", "--shards", "0", "--dir", disk, "--http", "127.0.0.1:0"}, tier...)...).want(t, exitFenced)
	for _, dir := range [][]string{nil, {"--dir", t.TempDir()}} {
		cli(t, "", with(with([]string{"salvage", "--all"}, dir...), tier...)...).want(t, exitFailed, "nothing was salvaged", "--dir")
	}
	salvage := with([]string{"salvage", "--all", "--dir", disk}, tier...)
	cli(t, "", salvage...).want(t, exitOK, "1 row appended", `skipped: 1 row of stream "s"`)
	cli(t, "", with(salvage, "--json")...).want(t, exitOK, `"resent"`)
	cli(t, "", "cat", "s", "--server", next.url).wantOut(t, "published retried acknowledged")
}

func TestSalvageDoesNotCallUncertainRowsDeleted(t *testing.T) {
	t.Parallel()
	notes := (&salvaged{Skipped: map[string]uint64{"a": 1, "b": 1}, Uncertain: []string{"b"}}).notes()
	if !strings.Contains(notes, `"a", which was`) || !strings.Contains(notes, `"b", which may`) || strings.Contains(notes, "quarantine rm") {
		t.Error(notes)
	}
}

func TestSalvageDoesNotOfferErasedRows(t *testing.T) {
	t.Parallel()
	s := &salvaged{Skipped: map[string]uint64{"a": 1}, Erased: []string{"a"}}
	if notes := s.notes(); !strings.Contains(notes, "erased") || strings.Contains(notes, "--include-deleted") {
		t.Error(notes)
	}
	s.Skipped["b"] = 1
	if notes := s.notes(); !strings.Contains(notes, "--include-deleted") {
		t.Error(notes)
	}
}

func TestSalvageOfAMistypedDirectory(t *testing.T) {
	t.Parallel()
	cli(t, "", "salvage", "--all", "--dir", t.TempDir()+"/typo").want(t, exitFailed, "nothing was salvaged", "--dir")
}

func TestSalvageResendsWhatItsOwnerLost(t *testing.T) {
	t.Parallel()
	tier := shared(t)
	cli(t, "", with([]string{"topology", "set", "--shards", "1"}, tier...)...).want(t, exitOK)
	var sender salvageSender
	sendTo := func(url string, sequences ...uint64) {
		var err error
		sender.owner, err = client.New(client.Config{URL: url})
		for i := 0; err == nil && i < len(sequences); i++ {
			_, err = sender.send(t.Context(), "s", []segment.Row{{Time: 1, Payload: fmt.Append(nil, sequences[i])}},
				client.AppendOptions{Producer: "salvage/" + segment.UUID{1}.String(), Sequence: sequences[i]})
		}
		if err != nil || len(sender.unconfirmed) != len(sequences) {
			t.Fatalf("%d appends are unconfirmed: %v", len(sender.unconfirmed), err)
		}
	}
	old := startWriter(t, tier, t.TempDir(), "--segment-age", "1h")
	sendTo(old.url, 1, 2)
	sendTo(startWriter(t, tier, t.TempDir(), "--steal", "--segment-age", "1h").url, 3, 4)
	old.stop()
	<-old.done // it fails, because it is fenced
	old.done = nil
	if err := sender.confirm(t.Context()); err != nil {
		t.Fatal(err)
	}
	cli(t, "", with([]string{"cat", "s"}, tier...)...).wantOut(t, "1 2 3 4")
}
