package access

import (
	"context"
	"errors"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"reflect"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/strandline/strandline/internal/harness/logtest"
)

func TestPrefixes(t *testing.T) {
	t.Parallel()
	p, err := NewPrefixes([]string{"team-b/", "team-a/x", "other", "team-a/", "other"})
	if want := (Prefixes{"other", "team-a/", "team-b/"}); err != nil || !slices.Equal(p, want) {
		t.Fatalf("%q, %v", p, err)
	}
	for prefix, want := range map[string][]string{
		"": p, "team": {"team-a/", "team-b/"}, "team-a": {"team-a/"}, "team-a/": {"team-a/"}, "team-a/x": {"team-a/x"}, "team-c": {},
	} {
		if got := p.Within(prefix); !slices.Equal(got, want) {
			t.Errorf("within %q: %q, want %q", prefix, got, want)
		}
	}
	for _, bad := range [][]string{nil, {""}, {"a", ""}, {"\xff"}, {strings.Repeat("a", 201)}, make([]string, maxPrefixes+1)} {
		if _, err := NewPrefixes(bad); err == nil {
			t.Errorf("%q was accepted", bad)
		}
	}
}

// Released servers drop everything from the first #, so such a line must start with one.
func TestOnlyNewRightsUseTheNewFormat(t *testing.T) {
	t.Parallel()
	_, plain := entryOf(t, "t", "append,read,admin")
	if want := "t append,read,admin " + plain.Hash.String(); plain.Line() != want {
		t.Errorf("%q, want %q", plain.Line(), want)
	}
	for _, change := range []func(*Entry){
		func(e *Entry) { e.Streams = Prefixes{"a b#,%+\n", "é/\u00a0"} },
		func(e *Entry) { e.Cursors = Prefixes{"c"} },
		func(e *Entry) { e.Streams, e.ReadStreams = Prefixes{"a"}, Prefixes{"b"} },
		func(e *Entry) { e.Expires = time.Date(2030, 1, 2, 3, 4, 5, 0, time.UTC) },
		func(e *Entry) { e.Scopes = []string{Append, View} },
	} {
		e := plain
		change(&e)
		line := e.Line()
		if got, err := parse([]byte(" " + line + " # note\r\n")); line[0] != '#' || err != nil || !reflect.DeepEqual(got, []Entry{e}) {
			t.Errorf("%q: %+v, %v", line, got, err)
		}
		for n := range len(line) {
			if got, _ := parse([]byte(line[:n])); len(got) > 0 {
				t.Errorf("the truncated line %q grants %+v", line[:n], got)
			}
		}
		if got, _ := parse([]byte("#" + line + "\n# " + line)); len(got) > 0 {
			t.Errorf("commented out, %q grants %+v", line, got)
		}
	}
	for _, bad := range []string{"streams=", "streams=a,", "streams=%zz", "stream=a", "read-streams=a", "streams=a streams=b", "cursors=", "expires=90d", "expires=0001-01-01T00:00:00Z", "a"} {
		if _, err := parse([]byte("#!v2 t read " + bad + " " + plain.Hash.String())); !errors.As(err, new(*LineError)) {
			t.Errorf("%s: %v", bad, err)
		}
	}
}

// unwatched returns tokens without a file, whose entries the test replaces.
func unwatched(t *testing.T, entries ...Entry) *Tokens {
	t.Helper()
	r := &rig{file: t.TempDir() + "/tokens"}
	r.write(t, entries[0].Line())
	tokens, err := load(r.file, slog.New(slog.NewTextHandler(logtest.New(), nil)))
	if err != nil {
		t.Fatal(err)
	}
	tokens.set.Store(&entries)
	return tokens
}

func serveOnce(h http.Handler, method, token string) int {
	w, r := httptest.NewRecorder(), httptest.NewRequest(method, "/", nil)
	r.Header.Set("Authorization", "Bearer "+token)
	h.ServeHTTP(w, r)
	return w.Code
}

func TestGuardsAndNewRights(t *testing.T) {
	t.Parallel()
	viewer, v := entryOf(t, "v", "view")
	team, l := entryOf(t, "l", "read")
	old, o := entryOf(t, "o", "read")
	l.Streams, o.Expires = Prefixes{"a/"}, time.Now().Add(-time.Second)
	tokens, ok := unwatched(t, v, l, o), http.HandlerFunc(func(http.ResponseWriter, *http.Request) {})
	for i, c := range []struct {
		guard         func(string, http.Handler) http.Handler
		method, token string
		want          int
	}{
		{tokens.Guard, "GET", viewer, 200},
		{tokens.Guard, "POST", viewer, 403},
		{tokens.Guard, "GET", team, 403}, // the cache serves objects of all streams
		{tokens.GuardScope, "GET", team, 200},
		{tokens.GuardScope, "GET", old, 401},
	} {
		if got := serveOnce(c.guard(Read, ok), c.method, c.token); got != c.want {
			t.Errorf("case %d: %d, want %d", i, got, c.want)
		}
	}
	if _, err := tokens.Authorize(old, View); !errors.Is(err, ErrUnauthenticated) {
		t.Errorf("an expired token: %v", err)
	}
}

func TestReadStreamsAllowOnlyReading(t *testing.T) {
	t.Parallel()
	token, e := entryOf(t, "app", "append,read,admin")
	e.Streams, e.ReadStreams = Prefixes{"own/"}, Prefixes{"input/"}
	tokens, narrowed := unwatched(t, e), e
	narrowed.ReadStreams = nil
	for scope, reads := range map[string]bool{View: true, Read: true, Append: false, Admin: false} {
		if r, err := tokens.Authorize(token, scope); err != nil || !r.Streams.Has("own/a") || r.Streams.Has("other") || r.Streams.Has("input/a") != reads {
			t.Errorf("%s: %+v, %v", scope, r, err)
		}
		if s := (&session{hash: e.Hash, scopes: []string{scope}, limits: e.Limits}); !s.good([]Entry{e}) || s.good([]Entry{narrowed}) == reads {
			t.Errorf("%s: only a reading session must end when the token loses the streams", scope)
		}
	}
}

func TestFollowEndsWithItsRights(t *testing.T) {
	t.Parallel()
	const day = 24 * time.Hour
	for name, c := range map[string]struct {
		afterAnHour func(*Entry)
		want        time.Duration
	}{
		"unchanged":       {func(*Entry) {}, day},
		"extended":        {func(e *Entry) { e.Expires = e.Expires.Add(day) }, 2 * day},
		"shortened":       {func(e *Entry) { e.Expires = e.Expires.Add(-day / 2) }, day / 2},
		"more streams":    {func(e *Entry) { e.Streams = Prefixes{"a", "b"} }, day},
		"read to view":    {func(e *Entry) { e.Scopes = []string{View} }, day},
		"fewer streams":   {func(e *Entry) { e.Streams = Prefixes{"a/x"} }, time.Hour},
		"limited cursors": {func(e *Entry) { e.Cursors = Prefixes{"c"} }, time.Hour},
	} {
		synctest.Test(t, func(t *testing.T) {
			token, e := entryOf(t, "t", "read")
			began := time.Now()
			e.Streams, e.Expires = Prefixes{"a/"}, began.Add(day)
			tokens := unwatched(t, e)
			time.AfterFunc(time.Hour, func() {
				c.afterAnHour(&e)
				tokens.set.Store(&[]Entry{e})
				tokens.revoke()
			})
			serveOnce(tokens.GuardScope(Read, http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
				<-r.Context().Done()
				if cause := context.Cause(r.Context()); !errors.Is(cause, ErrRevoked) || time.Since(began) != c.want {
					t.Errorf("%s: %v after %v, want %v", name, cause, time.Since(began), c.want)
				}
			})), "GET", token)
		})
	}
}
