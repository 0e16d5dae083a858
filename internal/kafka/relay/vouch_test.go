package relay

import (
	"bytes"
	"encoding/json"
	"errors"
	"io"
	"net/http"
	"testing"
)

func (f *fleet) greeting() greeting {
	return f.entry.greetingFor(ownership{address: "http://b"}, fleetView, fleetClient)
}

func (f *fleet) wantVerdict(owner *fleetWriter, entry, ticket string, want error) {
	f.t.Helper()
	if _, err := owner.verifyTicket(f.t.Context(), entry, ticket); !errors.Is(err, want) {
		f.t.Errorf("ticket of %q: got %v, want %v", entry, err, want)
	}
}

func TestVouching(t *testing.T) {
	withFleet(t, "only writers are called", func(t *testing.T, f *fleet) {
		if _, _, err := f.c.openHop(t.Context(), f.greeting()); !errors.Is(err, errRefused) {
			t.Errorf("a hop from a server that is no writer: %v", err)
		}
		ticket := f.c.tickets.issue(new(f.greeting()))
		defer f.c.tickets.take(ticket)
		f.wantVerdict(f.b, "http://entry", ticket, errNoTicket)
		f.entry.serveWith(http.RedirectHandler("http://c"+greetingPath, http.StatusTemporaryRedirect).ServeHTTP)
		f.wantVerdict(f.b, "http://entry", ticket, errNoTicket)
		if n := f.c.dialled.Load(); n != 0 {
			t.Errorf("the owner called it %d times", n)
		}
	})
	withFleet(t, "a ticket works once, at its owner", func(_ *testing.T, f *fleet) {
		ticket := f.entry.tickets.issue(new(f.greeting()))
		f.wantVerdict(f.b, "http://entry", "", errNoTicket)
		f.wantVerdict(f.b, "http://entry", ticket, nil)
		f.wantVerdict(f.b, "http://entry", ticket, errNoTicket)
		f.wantVerdict(f.c, "http://entry", f.entry.tickets.issue(new(f.greeting())), errMisrouted)
	})
	withFleet(t, "the owner checks the greeting", func(t *testing.T, f *fleet) {
		for _, c := range []struct {
			edit func(*greeting)
			want error
		}{
			{func(g *greeting) { g.Deployment = "other" }, errRefused},
			{func(g *greeting) { g.Shard = g.Ports }, errRefused},
			{func(g *greeting) { g.Version++ }, errOldOwner},
			{func(g *greeting) { g.Epoch++ }, errNotOwner},
			{func(g *greeting) { g.Owner = "http://c" }, errNotOwner},
		} {
			g := f.greeting()
			c.edit(&g)
			if _, _, err := f.entry.openHop(t.Context(), g); !errors.Is(err, c.want) {
				t.Errorf("%+v: got %v, want %v", g, err, c.want)
			}
		}
	})
	withFleet(t, "a plain hop", func(t *testing.T, f *fleet) {
		errPasswords := errors.New("passwords")
		f.entry.opts.Secure, f.c.opts.CheckPlain = true, func(string) error { return errPasswords }
		for entry, want := range map[*fleetWriter]error{f.entry: errPlainOwner, f.c: errPasswords} {
			if _, _, err := entry.openHop(t.Context(), f.greeting()); !errors.Is(err, want) || f.b.dialled.Load() != 0 {
				t.Errorf("got %v, want %v before any dial", err, want)
			}
		}
		f.b.opts.Secure = true
		f.wantVerdict(f.b, "http://entry", "ticket", errPlainEntry)
	})
	withFleet(t, "an unfinished request is closed", func(t *testing.T, f *fleet) {
		for _, path := range []string{upgradePath, greetingPath} {
			conn, _ := f.dial(t.Context(), "tcp", "b:80")
			_, _ = io.WriteString(conn, "GET "+path+" HTTP/1.1\r\nHost: b\r\nContent-Length: 1\r\n\r\n")
			if _, err := io.ReadAll(conn); err != nil { // it deadlocks if the server keeps waiting
				t.Error(err)
			}
		}
	})
}

func FuzzGreeting(f *testing.F) {
	f.Add([]byte(`{"version":1,"shard":31,"host":"kafka","port":65503,"ports":32,"client":"[fe80::1%eth0]:1"}`))
	f.Add([]byte(`{"version":1,"shard":4294967295,"host":"kafka","port":1,"ports":9223372036854775807,"client":"192.0.2.7:1"}`))
	f.Fuzz(func(t *testing.T, data []byte) {
		g, err := readGreeting(bytes.NewReader(data))
		if err != nil {
			return
		}
		if port, ok := g.view().PortOf(g.Shard); !ok || port <= g.Port || port > 65535 {
			t.Errorf("accepted %+v", g)
		}
		var again greeting
		if encoded, err := json.Marshal(g); err != nil || json.Unmarshal(encoded, &again) != nil || again != *g {
			t.Errorf("%+v became %+v: %v", g, again, err)
		}
	})
}

func FuzzClientChain(f *testing.F) {
	f.Add([]byte("\x00\x00\x00\x00next"))
	f.Add([]byte("\x00\x00\x00\x02\x30\x00"))
	f.Add([]byte("\xff\xff\xff\xff"))
	f.Fuzz(func(t *testing.T, data []byte) {
		rest := bytes.NewReader(data)
		chain, err := readChain(rest)
		if err != nil {
			return
		}
		var again bytes.Buffer
		if err := writeChain(&again, chain); err != nil || !bytes.Equal(again.Bytes(), data[:len(data)-rest.Len()]) {
			t.Errorf("read other bytes than the chain's: %v", err)
		}
	})
}
