package httpapi

import (
	"context"
	"net/url"
	"strings"
	"testing"
	"time"
)

func TestEventSourceWithARelativeSinceSkipsNoRows(t *testing.T) {
	for _, path := range []string{"/v1/streams/s/rows", "/v1/shards/0/rows"} {
		t.Run(path, func(t *testing.T) {
			s := newSite(t, 1)
			s.append("s", "old")
			ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
			defer cancel()
			connect := func(lastID ...string) *following {
				f, p, err := followed(ctx, s.owner.URL, path, url.Values{"since": {"now"}, "after": lastID}, true)
				if err != nil || p != nil {
					t.Fatalf("%+v, %v", p, err)
				}
				return f
			}
			f := connect()
			f.lines.Scan()
			id, ok := strings.CutPrefix(f.lines.Text(), "id: ")
			s.must(f.body.Close())
			if !ok {
				t.Fatalf("no start event: %q", f.lines.Text())
			}
			for _, missed := range []string{"before the first row", "after a row"} {
				s.append("s", missed)
				f = connect(id)
				id = mustNext(t, f, missed).Token
				s.must(f.body.Close())
			}
		})
	}
}
