package cli

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/client"
	"github.com/strandline/strandline/internal/broker"
	"github.com/strandline/strandline/internal/harness/faultproxy"
	memcatalog "github.com/strandline/strandline/internal/harness/memory"
	"github.com/strandline/strandline/internal/harness/realstore"
	"github.com/strandline/strandline/internal/httpapi"
)

// namesCatalog has only streams, and counts the queries for them.
type namesCatalog struct {
	catalog.Catalog
	names   []string // sorted
	queries int
}

func (c *namesCatalog) Stream(_ context.Context, name string) (catalog.Stream, error) {
	if c.queries++; !slices.Contains(c.names, name) {
		return catalog.Stream{}, catalog.ErrNotFound
	}
	return catalog.Stream{Name: name}, nil
}

func (*namesCatalog) Chains(context.Context) ([]catalog.ChainRow, error) { return nil, nil }

func (c *namesCatalog) Streams(_ context.Context, after string, limit int) (page []catalog.Stream, _ error) {
	c.queries++
	for _, name := range c.names {
		if name > after && len(page) < limit {
			page = append(page, catalog.Stream{Name: name})
		}
	}
	return page, nil
}

func (c *namesCatalog) Now(context.Context) (time.Time, error) { return time.Now(), nil }

func TestStreamsCostWhatTheyShow(t *testing.T) {
	cat := &namesCatalog{Catalog: memcatalog.New(memcatalog.Options{})}
	for i := range 4500 {
		cat.names = append(cat.names, fmt.Sprintf("s%04d", i))
	}
	parts := broker.Parts{Catalog: cat}
	b := parts.New(broker.RoleCommand, broker.Options{})
	b.Serve(nil, catalog.Topology{Epoch: 1, Shards: 1})
	c, err := client.New(client.Config{URL: "http://catalog", HTTP: &http.Client{Transport: httpapi.InProcess{Handler: httpapi.Handler(httpapi.Deps{Broker: b})}}})
	stopOnError(t, err)
	for prefix, matches := range map[string]int{"": 4500, "s2": 1000, "s234": 10, "s2345": 1, "a": 0, "t": 0} {
		for _, asJSON := range []bool{false, true} {
			var out bytes.Buffer
			a := &app{streams: streams{out: &out, err: io.Discard}, json: asJSON}
			cat.queries = 0
			if err := (&rowCommands{a}).listStreams(t.Context(), c, client.ListOptions{Prefix: prefix}); err != nil {
				t.Fatal(err)
			}
			got := strings.Count(out.String(), "\n") - 1
			if asJSON {
				var lines []streamLine
				if err := json.Unmarshal(out.Bytes(), &lines); err != nil {
					t.Fatalf("prefix %q: %v", prefix, err)
				}
				got = len(lines)
			}
			if got != matches || cat.queries > 2+matches/1000 {
				t.Errorf("prefix %q, JSON %t: %d streams in %d queries, want %d streams", prefix, asJSON, got, cat.queries, matches)
			}
		}
	}
}

func TestStatusListsTheBucketOnlyToShowObjects(t *testing.T) {
	t.Parallel()
	server := realstore.Minio(t)
	proxy, err := faultproxy.Start(faultproxy.Config{Upstream: server.URL})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if err := proxy.Close(); err != nil {
			t.Error(err)
		}
	})
	backend := []string{
		"--catalog", "sqlite://" + filepath.Join(t.TempDir(), "catalog.db"),
		"--store", "standard=s3://" + server.NewBucket(t) + "?region=us-east-1&path-style=true&endpoint=http://" + proxy.Endpoint(),
	}
	lists := func(command string) (int, string) {
		before := proxy.Traffic()
		r := cli(t, "", append(strings.Fields(command), backend...)...)
		r.want(t, exitOK)
		return proxy.Traffic().Sub(before).Lists, r.out
	}
	lists("topology set --shards 1")
	opening, _ := lists("streams")
	for flags, want := range map[string]int{"": 0, "--json": 1, "--verbose": 1, "--json --no-objects": 0, "--verbose --no-objects": 0} {
		if got, out := lists("status " + flags); got-opening != want || strings.Contains(out, "record") != (want == 1) {
			t.Errorf("status %s: %d listings, want %d:\n%s", flags, got-opening, want, out)
		}
	}
}
