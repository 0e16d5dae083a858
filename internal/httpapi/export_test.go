package httpapi

import (
	"context"
	"errors"
	"net/http"
	"net/http/httptest"
	"slices"
	"testing"

	sdk "github.com/strandline/strandline/client"
	"github.com/strandline/strandline/coldload"
	"github.com/strandline/strandline/internal/broker"
	"github.com/strandline/strandline/internal/export/exportsource"
)

// exportClient calls the near writer with a named token.
func (x *teams) exportClient(token string, export Exporter) *sdk.Client {
	x.near.served.Export = export
	server := httptest.NewServer(x.near.served.handler())
	x.t.Cleanup(server.Close)
	c, err := sdk.New(sdk.Config{URL: server.URL, Token: func(context.Context) (string, error) { return secretOf(token), nil }})
	x.near.site.must(err)
	return c
}

func TestExportIncludesTheRecentRowsOfAllWriters(t *testing.T) {
	x := newTeams(t)
	want := x.fill("local", "a/", "c/")
	x.fill("local", "b/")
	source, prepared, err := exportsource.Connect(t.Context(), x.exportClient("a", exportsource.Serve).Export, exportsource.Query{})
	x.near.site.must(err)
	var got []string
	_, err = source.Read(t.Context(), exportsource.Query{LimitedTo: prepared.LimitedTo}, &exportsource.Cursor{}, exportsource.Handler{
		Row: func(r *exportsource.Row) error {
			got = append(got, r.Stream)
			return nil
		},
	})
	x.near.site.must(err)
	slices.Sort(got)
	if !slices.Equal(got, want) || len(prepared.Unpublished) > 0 {
		t.Errorf("exported %q with %+v, want %q", got, prepared, want)
	}
	_, _, err = exportsource.Connect(t.Context(), x.exportClient("b", exportsource.Serve).Export, exportsource.Query{Prefix: "a/"})
	if p, ok := errors.AsType[*sdk.Problem](err); !ok || p.Status != http.StatusForbidden {
		t.Errorf("another team got %v, want 403", err)
	}
}

func TestExportThatEndsEarlyFails(t *testing.T) {
	x := newTeams(t)
	for want, end := range map[error]func() error{
		nil:           func() error { return nil },
		sdk.ErrDamage: func() error { return coldload.ErrLost },
		sdk.ErrCut:    func() error { panic(http.ErrAbortHandler) },
	} {
		c := x.exportClient("a", func(_ context.Context, _ *broker.Session, request []byte, send func([]byte) error) error {
			return errors.Join(send(request), end())
		})
		var messages []string
		var failure error
		for message, err := range c.Export(t.Context(), []byte("{}")) {
			if failure = err; err == nil {
				messages = append(messages, string(message))
			}
		}
		if !errors.Is(failure, want) || !slices.Equal(messages, []string{"{}"}) {
			t.Errorf("got %q and %v, want one message and %v", messages, failure, want)
		}
	}
}
