package undelete

import (
	"testing"

	"github.com/strandline/strandline/client"
	"github.com/strandline/strandline/internal/harness/effort"
	"github.com/strandline/strandline/internal/kafka/importer"
	"github.com/strandline/strandline/segment"
)

func TestRowsThatAnErasureCouldNotSearchAreRefused(t *testing.T) {
	effort.Long(t)
	s := newSite(t)
	ann, bob := segment.Row{Time: 1, Payload: []byte("ann")}, segment.Row{Time: 1, Payload: []byte("bob")}
	for _, name := range []string{"log/before", "log/after", "other"} {
		s.append(name, ann, bob)
	}
	first := s.snapshot()
	must(s.http.Delete(s.ctx, "log/before"))
	must(s.http.Delete(s.ctx, "other"))
	must(s.http.Erase(s.ctx, client.EraseRequest{Prefix: "log/", Contains: []string{"ann"}}))
	must(s.http.Delete(s.ctx, "log/after"))
	options := func(name, as string) Options {
		o := s.options(name, as)
		o.Choice.ID = first.ID
		o.Report = func(e importer.Event) {
			if e.Kind == importer.Warning {
				t.Errorf("the copy of %s warns: %s", name, e.Message)
			}
		}
		return o
	}
	_, err := Stream(s.ctx, s.http, options("log/before", ""))
	s.wantError(err, ErrErased, "--include-purged")
	must(Stream(s.ctx, s.http, options("other", "")))
	s.wantRows("other", ann, bob)

	// The later snapshot tells another deployment the same.
	s.snapshot()
	for _, target := range []*site{s, startSite(t)} {
		got := must(Prefix(s.ctx, target.http, options("log/", ""))).Streams
		if got.Restored != 1 || len(got.Refused) != 1 || got.Refused[0].Stream != "log/before" {
			t.Errorf("%+v", got)
		}
		target.wantRows("log/after", bob)
	}
	o := options("log/before", "")
	o.IncludePurged = true
	must(Stream(s.ctx, s.http, o))
	s.wantRows("log/before", ann, bob)
}

func TestErasureDuringTheCopyIsReported(t *testing.T) {
	s := newSite(t)
	s.append("log/a", segment.Row{Time: 1, Payload: []byte("ann")})
	s.snapshot()
	o := s.options("log/a", "log/copy")
	o.Report = func(e importer.Event) {
		if e.Message == "Copying the rows." {
			must(s.http.Erase(s.ctx, client.EraseRequest{Prefix: "log/", Contains: []string{"ann"}}))
		}
	}
	if got := must(Stream(s.ctx, s.http, o)); len(got.Doubts) != 1 {
		t.Errorf("%+v", got)
	}
}
