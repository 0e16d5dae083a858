package relay

import (
	"context"
	"io"
	"log/slog"
	"net"
	"net/http"
	"net/netip"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/strandline/strandline/internal/server/memlimit"
	"github.com/strandline/strandline/segment"
)

var (
	fleetView   = View{Host: "kafka", Port: 9100, Shards: 2, Shard: 1}
	fleetClient = netip.MustParseAddrPort("192.0.2.7:4000")
)

// fleet is three writers on a network of pipes, in virtual time. At first, b owns every shard.
type fleet struct {
	t           *testing.T
	entry, b, c *fleetWriter
	hosts       map[string]*fleetWriter
	owner       atomic.Pointer[fleetWriter]
	epoch       atomic.Uint32
}

// fleetWriter is also its router's Deployment. It echoes what its relayed clients send.
type fleetWriter struct {
	*Router
	fleet *fleet
	port  *inbox
	// intercept replaces the router's handler.
	intercept                 atomic.Pointer[http.HandlerFunc]
	crashed, vanished, failed atomic.Bool
	unregistered              atomic.Bool
	dialled, lookups, logged  atomic.Int64
	last                      atomic.Pointer[Inbound]
}

func withFleet(t *testing.T, name string, test func(*testing.T, *fleet)) {
	t.Run(name, func(t *testing.T) {
		synctest.Test(t, func(t *testing.T) {
			f := &fleet{t: t, hosts: map[string]*fleetWriter{}}
			f.entry, f.b, f.c = f.start("entry"), f.start("b"), f.start("c")
			f.owner.Store(f.b)
			test(t, f)
		})
	})
}

func (f *fleet) start(host string) *fleetWriter {
	w, transport := &fleetWriter{fleet: f, port: newInbox()}, &http.Transport{DialContext: f.dial}
	f.hosts[host+":80"] = w
	w.Router = NewRouter(RouterOptions{
		Deployment: w, DeploymentID: "d", Address: "http://" + host + "/", Zone: "zone-" + host, Ports: fleetView.Shards,
		Links: NewLinks(LinkOptions{Memory: memlimit.NewPool(16 << 20)}), Dial: f.dial, Transport: transport, Logger: slog.New(slog.NewTextHandler(w, nil)),
	})
	server := &http.Server{Handler: w}
	var running sync.WaitGroup
	running.Go(func() { _ = server.Serve(w.port) })
	running.Go(func() {
		for conn, err := w.Listener().Accept(); err == nil; conn, err = w.Listener().Accept() {
			running.Go(func() { w.echo(conn.(*Inbound)) })
		}
	})
	f.t.Cleanup(func() {
		_, _ = server.Close(), w.Listener().Close()
		running.Wait()
		time.Sleep(time.Minute) // the HTTP server lingers
		if watches, tickets := len(w.watches.byOwner), len(w.tickets.pending); watches+tickets != 0 {
			f.t.Errorf("%s leaked %d watches and %d tickets", host, watches, tickets)
		}
	})
	return w
}

// halfOpenPipe ignores a half-close, like a frozen process.
type halfOpenPipe struct{ net.Conn }

func (halfOpenPipe) CloseWrite() error { return nil }

func (f *fleet) dial(ctx context.Context, _, address string) (net.Conn, error) {
	w := f.hosts[address]
	w.dialled.Add(1)
	if w.crashed.Load() {
		return nil, syscall.ECONNREFUSED
	}
	if w.vanished.Load() {
		<-ctx.Done()
		return nil, ctx.Err()
	}
	near, far := net.Pipe()
	w.port.deliver(&Inbound{Conn: far, greeting: new(greeting)})
	return halfOpenPipe{near}, nil
}

func (w *fleetWriter) ServeHTTP(resp http.ResponseWriter, req *http.Request) {
	if h := w.intercept.Load(); h != nil {
		h.ServeHTTP(resp, req)
		return
	}
	w.Handler(http.NotFoundHandler()).ServeHTTP(resp, req)
}

func (w *fleetWriter) serveWith(h http.HandlerFunc) { w.intercept.Store(&h) }

func (w *fleetWriter) echo(in *Inbound) {
	defer func() { _ = in.Close() }()
	w.last.Store(in)
	if link, _, err := in.Answer(w.fleet.t.Context()); err == nil {
		_, _ = io.Copy(in.Conn, link)
		_ = link.Close()
	}
}

func (w *fleetWriter) Write(line []byte) (int, error) {
	w.logged.Add(1)
	return len(line), nil
}

func (w *fleetWriter) ShardCount() int { return 5 }

func (w *fleetWriter) ShardOwner(context.Context, segment.Shard) (segment.Epoch, string, bool) {
	w.lookups.Add(1)
	epoch, owner := segment.Epoch(w.fleet.epoch.Load()), w.fleet.owner.Load()
	if owner == nil || owner == w {
		return epoch, "", owner == w
	}
	return epoch, owner.opts.Address, false
}

func (w *fleetWriter) OwnerFailed(_ context.Context, _ segment.Chain, address string, _ time.Duration) bool {
	return address == "http://b" && w.fleet.b.failed.Load()
}

func (w *fleetWriter) IsWriter(_ context.Context, address string) bool {
	return address == "http://entry" && !w.fleet.entry.unregistered.Load()
}

// route expects a hop to owner, or a local path if that is nil.
func (f *fleet) route(owner *fleetWriter) *Path {
	f.t.Helper()
	p := f.entry.Route(f.t.Context(), fleetView, fleetClient)
	f.t.Cleanup(p.Close)
	if p.Local() != (owner == nil) || owner != nil && p.peer != (Peer{Address: owner.opts.Address, Zone: owner.opts.Zone}) {
		f.t.Fatalf("routed to %+v: %+v", p.peer, f.entry.Stats())
	}
	return p
}

// carry exchanges one message, and returns a context that ends when the client's connection closes.
func (f *fleet) carry(p *Path) context.Context {
	f.t.Helper()
	client, socket := net.Pipe()
	go func() { _ = p.Carry(f.t.Context(), f.t.Context(), socket, nil) }()
	const frame = "\x00\x00\x00\x0a\x00\x12\x00\x00\x00\x00\x00\x01\x00\x00"
	_, _ = io.WriteString(client, frame)
	if got, err := io.ReadAll(io.LimitReader(client, int64(len(frame)))); string(got) != frame {
		f.t.Fatalf("received %q: %v", got, err)
	}
	open, closed := context.WithCancel(f.t.Context())
	go func() { _, _ = io.Copy(io.Discard, client); closed() }()
	return open
}

// wantAfter checks whether ctx is still live after some virtual time.
func (f *fleet) wantAfter(ctx context.Context, d time.Duration, live bool) {
	f.t.Helper()
	time.Sleep(d)
	synctest.Wait()
	if got := ctx.Err() == nil; got != live {
		f.t.Fatalf("after %v: live is %t", d, got)
	}
}

func TestPathEndsWithItsOwnership(t *testing.T) {
	for name, change := range map[string]func(*fleet){
		"move":    func(f *fleet) { f.owner.Store(f.c) },
		"reshard": func(f *fleet) { f.epoch.Add(1) },
	} {
		withFleet(t, name+" of a relayed shard", func(t *testing.T, f *fleet) {
			p := f.route(f.b)
			client, in := f.carry(p), f.b.last.Load()
			if in.View() != fleetView || in.RemoteAddr().String() != fleetClient.String() {
				t.Errorf("the owner sees %+v from %v", in.View(), in.RemoteAddr())
			}
			atOwner := in.Path()
			defer atOwner.Close()
			f.wantAfter(p.Valid(), time.Minute, true)
			change(f)
			f.wantAfter(p.Valid(), ownerPoll, false)
			f.wantAfter(atOwner.Valid(), 0, false)
			f.wantAfter(client, moveDrain/2, true)
			f.wantAfter(client, moveDrain/2, false)
			if n := f.b.dialled.Load() + f.c.dialled.Load(); n != 1 {
				t.Errorf("the entry connected %d times", n)
			}
		})
		withFleet(t, name+" of a local shard", func(_ *testing.T, f *fleet) {
			f.owner.Store(f.entry)
			old := f.route(nil)
			f.wantAfter(old.Valid(), time.Minute, true)
			young := f.route(nil)
			change(f)
			f.wantAfter(old.Valid(), ownerPoll, false)
			f.wantAfter(young.Valid(), 0, true)
			f.wantAfter(young.Valid(), setupTime, false)
		})
	}
	withFleet(t, "a frozen owner gets no time to drain, and no new clients", func(_ *testing.T, f *fleet) {
		client := f.carry(f.route(f.b))
		f.b.failed.Store(true)
		f.wantAfter(client, ownerPoll, false)
		f.wantAfter(f.route(nil).Valid(), fallbackLife/2, true)
	})
	withFleet(t, "a dead owner", func(_ *testing.T, f *fleet) {
		client := f.carry(f.route(f.b))
		_ = f.b.last.Load().Close()
		f.wantAfter(client, lingerTime, false)
	})
	withFleet(t, "an ended lease is not a move", func(_ *testing.T, f *fleet) {
		p := f.route(f.b)
		f.owner.Store(nil)
		f.wantAfter(p.Valid(), time.Minute, true)
	})
}

func TestRouteWithoutAReachableOwner(t *testing.T) {
	withFleet(t, "no owner", func(_ *testing.T, f *fleet) {
		f.owner.Store(nil)
		f.wantAfter(f.route(nil).Valid(), fallbackLife, false)
		p := f.route(nil)
		f.wantAfter(p.Valid(), time.Second, true)
		f.owner.Store(f.c)
		f.wantAfter(p.Valid(), ownerPoll, false)
	})
	withFleet(t, "a refused entry sends its clients elsewhere", func(_ *testing.T, f *fleet) {
		f.entry.crashed.Store(true)
		f.wantAfter(f.route(nil).Valid(), refusedLife, false)
	})
	withFleet(t, "an unknown entry is reported only if that lasts", func(t *testing.T, f *fleet) {
		f.entry.unregistered.Store(true)
		f.route(nil)
		time.Sleep(reportAfter / 2)
		if st := f.entry.Stats(); len(st.Failing) != 0 || st.Failures[HopRefused] != 0 || f.entry.logged.Load() != 0 {
			t.Errorf("while it registers: %+v", st)
		}
		time.Sleep(reportAfter / 2)
		if st := f.entry.Stats(); len(st.Failing) != 1 || st.Failing[0].Reason != HopRefused {
			t.Errorf("later: %+v", st)
		}
	})
	withFleet(t, "a short gap is hidden", func(_ *testing.T, f *fleet) {
		f.owner.Store(nil)
		time.AfterFunc(ownerWait/2, func() { f.owner.Store(f.c) })
		f.route(f.c)
	})
	for name, hang := range map[string]func(*fleetWriter){
		"dial": func(w *fleetWriter) { w.vanished.Store(true) },
		"greeting": func(w *fleetWriter) {
			w.serveWith(func(_ http.ResponseWriter, r *http.Request) { <-r.Context().Done() })
		},
	} {
		withFleet(t, "a takeover ends the "+name, func(t *testing.T, f *fleet) {
			hang(f.b)
			time.AfterFunc(time.Second, func() { f.owner.Store(f.c) })
			f.route(f.c)
			if timeouts := f.entry.Stats().Failures; len(timeouts) != 0 {
				t.Error(timeouts)
			}
		})
	}
	for reason, fail := range map[HopFailure]func(*fleet){
		HopUnreachable: func(f *fleet) { f.b.crashed.Store(true) },
		HopUnsupported: func(f *fleet) { f.b.serveWith(http.NotFound) },
		HopRefused:     func(f *fleet) { f.entry.crashed.Store(true) },
	} {
		withFleet(t, string(reason), func(t *testing.T, f *fleet) {
			fail(f)
			const clients = 20
			var last *Path
			for range clients {
				last = f.route(nil)
			}
			st, attempts := f.entry.Stats(), int64(1+clients*ownerWait/redialEvery)
			if len(st.Failing) != 1 || st.Failing[0].Reason != reason || st.Failures[reason] > attempts || f.entry.logged.Load() != 1 {
				t.Errorf("%+v, with %d warnings", st, f.entry.logged.Load())
			}
			f.wantAfter(last.Valid(), setupTime, true)
			f.b.crashed.Store(false)
			f.entry.crashed.Store(false)
			f.b.intercept.Store(nil)
			f.wantAfter(last.Valid(), redialEvery, false)
			f.route(f.b)
			if st := f.entry.Stats(); len(st.Failing) != 0 || st.ShardsWithoutPort != 3 {
				t.Errorf("after the repair: %+v", st)
			}
		})
	}
}

func TestOwnerWatchIsShared(t *testing.T) {
	withFleet(t, "polls", func(t *testing.T, f *fleet) {
		wantPolls := func(want int64) {
			t.Helper()
			f.entry.lookups.Store(0)
			time.Sleep(8*ownerPoll + 1)
			if got := f.entry.lookups.Load(); got != want {
				t.Errorf("%d polls, want %d", got, want)
			}
		}
		f.entry.Route(t.Context(), fleetView, fleetClient).Close()
		wantPolls(0)
		for range 10 {
			f.route(f.b)
		}
		wantPolls(8)
	})
}

func TestClientsReconnectOnceAfterAWriterReturns(t *testing.T) {
	withFleet(t, "zones", func(t *testing.T, f *fleet) {
		var moved time.Time
		f.entry.opts.LastArrival = func() time.Time { return moved }
		want := func(p *Path, rehome bool) {
			t.Helper()
			if p.ShouldRehome() != rehome || p.Valid().Err() != nil {
				t.Errorf("ShouldRehome is %t, and the path's error is %v", p.ShouldRehome(), p.Valid().Err())
			}
		}
		atStart := f.route(f.b)
		time.Sleep(readyLag)
		before := f.route(f.b)
		time.Sleep(2 * settleTime)
		want(atStart, true)
		want(before, false)
		moved = time.Now()
		time.Sleep(readyLag / 2)
		during := f.route(f.b)
		time.Sleep(readyLag)
		want(before, false)
		after := f.route(f.b)
		time.Sleep(2 * settleTime)
		want(before, true)
		want(during, true)
		want(after, false)
	})
}
