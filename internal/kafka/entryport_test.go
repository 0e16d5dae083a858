package kafka

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"log/slog"
	"net"
	"net/http"
	"net/http/httptest"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/strandline/strandline/internal/harness/effort"
	"github.com/strandline/strandline/internal/harness/testport"
	"github.com/strandline/strandline/internal/harness/tlstest"
	"github.com/strandline/strandline/internal/kafka/relay"
	"github.com/strandline/strandline/internal/server/memlimit"
	"github.com/strandline/strandline/internal/server/tlsfiles"
	"github.com/strandline/strandline/segment"
)

// hopEnd is a writer with a router, for which it is the Deployment. Two of them share no data.
type hopEnd struct {
	*testServer
	router    *relay.Router
	url, peer string
	owns      bool
	resharded atomic.Uint32
}

func (*hopEnd) ShardCount() int                                                        { return 1 }
func (*hopEnd) OwnerFailed(context.Context, segment.Chain, string, time.Duration) bool { return false }

func (e *hopEnd) IsWriter(_ context.Context, address string) bool { return address == e.peer }

func (e *hopEnd) ShardOwner(context.Context, segment.Shard) (segment.Epoch, string, bool) {
	epoch := segment.Epoch(e.resharded.Load())
	if e.owns {
		return epoch, "", true
	}
	return epoch, e.peer, false
}

// newHop returns two ends without their servers. With a config, the hop uses TLS, and edit may adjust the entry.
func newHop(t *testing.T, server, client *tls.Config, edit func(*relay.RouterOptions)) (entry, owner *hopEnd) {
	entry, owner = &hopEnd{}, &hopEnd{owns: true}
	for _, e := range []*hopEnd{entry, owner} {
		web := testport.NewUnstartedServer(t, nil)
		e.url = "http://" + web.Listener.Addr().String()
		if server != nil {
			e.url, web.Listener = "https://"+web.Listener.Addr().String(), tls.NewListener(web.Listener, server)
		}
		o := relay.RouterOptions{
			Deployment: e, Address: e.url, Secure: server != nil, Links: relay.NewLinks(relay.LinkOptions{Memory: memlimit.NewPool(16 << 20)}),
			Dial: new(net.Dialer).DialContext, TLS: client, Transport: &http.Transport{TLSClientConfig: client},
		}
		if e == entry && edit != nil {
			edit(&o)
		}
		e.router = relay.NewRouter(o)
		web.Config.Handler = e.router.Handler(http.NotFoundHandler())
		web.Start()
		t.Cleanup(web.Close)
	}
	entry.peer, owner.peer = owner.url, entry.url
	return entry, owner
}

func (e *hopEnd) start(t *testing.T, o testOptions) {
	o.Relay = e.router
	e.testServer = startServer(t, o)
}

// shardPort returns something to dial and to stop. Its clients appear to be on another host.
func (e *hopEnd) shardPort(t *testing.T) *testServer {
	l := testport.Listen(t)
	ctx, stop := context.WithCancel(t.Context())
	var serving sync.WaitGroup
	t.Cleanup(serving.Wait)
	serving.Go(func() {
		must(0, e.ServeEntry(ctx, distantListener{l}, patience, relay.View{Host: "kafka", Port: 9100, Shards: 1}))
	})
	return &testServer{address: l.Addr().String(), stop: stop}
}

const distantHost = "192.0.2.7"

type (
	distantListener struct{ net.Listener }
	distantConn     struct{ *net.TCPConn }
)

func (l distantListener) Accept() (net.Conn, error) {
	c, err := l.Listener.Accept()
	if err != nil {
		return nil, err
	}
	return distantConn{c.(*net.TCPConn)}, nil
}

func (distantConn) RemoteAddr() net.Addr { return &net.TCPAddr{IP: net.ParseIP(distantHost), Port: 1} }

func TestShardPortDeliversResponsesBeforeClosing(t *testing.T) {
	effort.Long(t)
	t.Parallel()
	for _, event := range []string{"entry stops", "owner stops", "entry sees a move", "owner sees a move", "local move"} {
		t.Run(event, func(t *testing.T) {
			t.Parallel()
			entry, owner := newHop(t, nil, nil, nil)
			var enqueued func() int
			owner.testServer, _, enqueued = startHeld(t, Options{Relay: owner.router})
			if event == "local move" {
				entry = owner
			} else {
				entry.start(t, testOptions{})
			}
			port, req := entry.shardPort(t), produceOf("t", -1, valueBatch("v"))
			producer := port.dial(t)
			producer.send(req)
			eventually(t, "the batch", func() bool { return enqueued() == 1 })
			idle := port.dial(t)
			idle.metadata(9, false)
			switch event {
			case "entry stops":
				port.stop()
			case "owner stops":
				owner.stop()
			case "owner sees a move":
				owner.resharded.Add(1)
			default:
				entry.resharded.Add(1)
			}
			idle.wantClosed()
			owner.uploads.closed.Store(false)
			if p := receive[*kmsg.ProduceResponse](producer, req).Topics[0].Partitions[0]; p.ErrorCode != codeNone || p.BaseOffset != 1 {
				t.Errorf("the pending batch: %+v", p)
			}
			producer.wantClosed()
		})
	}
}

func TestIsolationClosesBothEndsOfAHop(t *testing.T) {
	t.Parallel()
	for isolated := range 2 {
		serving, isolate := context.WithCancel(t.Context())
		var options [2]testOptions
		options[isolated].serving = func() context.Context { return serving }
		entry, owner := newHop(t, nil, nil, nil)
		entry.start(t, options[0])
		owner.start(t, options[1])
		port := entry.shardPort(t)
		c := port.dial(t)
		c.createTopic("t")
		isolate()
		c.wantClosed()
		eventually(t, "both ends to close", func() bool { return entry.Stats().Connections+owner.Stats().Connections == 0 })
		if isolated == 1 {
			port.dial(t).metadata(9, false) // the entry answers instead
			continue
		}
		eventually(t, "the port to close", func() bool {
			c, err := net.Dial("tcp", port.address)
			return err != nil || c.Close() != nil
		})
	}
}

func TestLimitsApplyAtBothEndsOfAHop(t *testing.T) {
	t.Parallel()
	_, line := newToken("app", "read")
	tokens, _ := openTokens(t, line)
	entry, owner := newHop(t, nil, nil, nil)
	entry.start(t, testOptions{Options: Options{MaxConnections: 2}})
	owner.start(t, testOptions{Options: Options{MaxConnections: 1}})
	port := entry.shardPort(t)
	port.dial(t).metadata(9, false)
	port.dial(t).metadata(9, false)
	port.dial(t).wantClosed()
	for _, st := range []Stats{entry.Stats(), owner.Stats()} {
		if st.Closed[string(closedLimit)] == 0 || st.Requests["Metadata"] != 1 {
			t.Errorf("%+v", st)
		}
	}

	for reason, o := range map[closeReason]testOptions{
		closedIdle: {Options: Options{IdleTimeout: 50 * time.Millisecond}},
		closedAuth: {Options: Options{AuthTimeout: 200 * time.Millisecond}, tokens: tokens},
	} {
		entry, owner := newHop(t, nil, nil, nil)
		entry.start(t, testOptions{})
		owner.start(t, o)
		entry.shardPort(t).dial(t).wantClosed()
		eventually(t, "the owner to count it", func() bool { return owner.Stats().Closed[string(reason)] > 0 })
	}
}

// mutualTLS returns a listener's files that require a certificate, and a client that has one.
func mutualTLS(t *testing.T) (*tlsfiles.Server, *tls.Config) {
	authority := tlstest.NewAuthority(t, "test")
	cert, key := authority.Issue(t, t.TempDir(), "alice", time.Hour)
	files := must(tlsfiles.Open(tlsfiles.Config{Cert: cert, Key: key, ClientCA: authority.File}, slog.New(slog.DiscardHandler)))
	t.Cleanup(func() { _ = files.Close() })
	client := must(tlsfiles.Client{CA: authority.File, Cert: cert, Key: key}.TLS())
	client.ServerName = "localhost"
	return files, client
}

func TestRelayedIdentity(t *testing.T) {
	t.Parallel()
	files, alice := mutualTLS(t)
	entry, owner := newHop(t, files.HTTP(), alice, nil)
	var token string
	owner.testServer, token = startLoginServer(t, Options{
		Relay: owner.router, TLS: files.Kafka(), CertificateName: func(chain []*x509.Certificate) (string, error) { return chain[0].Subject.CommonName, nil },
	})
	entry.start(t, testOptions{Options: Options{TLS: &tls.Config{GetCertificate: files.Kafka().GetCertificate, ClientAuth: tls.RequestClientCert}}})
	port := entry.shardPort(t)
	dial := func(s *testServer, config *tls.Config) *testClient {
		c := s.dial(t)
		c.Conn = tls.Client(c.Conn, config)
		return c
	}

	admin := dial(port, alice)
	eventually(t, "the connection to get its age before the handshake", func() bool { return owner.Stats().Connections == 1 })
	admin.wantLoginCode(codeNone, admin.login(token))
	admin.createTopic("t")
	roundTrip[*kmsg.CreateACLsResponse](admin, &kmsg.CreateACLsRequest{Version: 1, Creations: []kmsg.CreateACLsRequestCreation{{
		ResourceType: kmsg.ACLResourceTypeTopic, ResourceName: "t", ResourcePatternType: kmsg.ACLResourcePatternTypeLiteral,
		Principal: "User:alice", Host: distantHost, Operation: kmsg.ACLOperationDescribe, PermissionType: kmsg.ACLPermissionTypeAllow,
	}}})
	relayed, direct := dial(port, alice), dial(owner.testServer, alice)
	eventually(t, "the host's ACL", func() bool { return relayed.metadata(9, false, "t").Topics[0].ErrorCode == codeNone })
	direct.wantLoginCode(codeTopicAuthorizationFailed, direct.metadata(9, false, "t").Topics[0].ErrorCode)

	// This entry accepts any certificate or none, and the owner does not.
	_, stranger := mutualTLS(t)
	stranger.RootCAs = alice.RootCAs
	dial(port, stranger).wantClosed()
	dial(port, &tls.Config{RootCAs: alice.RootCAs, ServerName: "localhost"}).wantClosed()
	owner.awaitClosed(t, closedAuth, 2)

	// An admin token and a valid certificate do not make a writer.
	other := httptest.NewTLSServer(http.HandlerFunc(func(http.ResponseWriter, *http.Request) {}))
	defer other.Close()
	for _, claimed := range []string{other.URL, entry.url} {
		req := must(http.NewRequestWithContext(t.Context(), http.MethodGet, owner.url+"/relay/kafka", http.NoBody))
		req.Header = http.Header{"Upgrade": {"strandline-kafka"}, "Authorization": {"Bearer " + token}, "Strandline-Entry": {claimed}, "Strandline-Ticket": {token}}
		resp, err := (&http.Transport{TLSClientConfig: alice}).RoundTrip(req)
		if err != nil {
			t.Fatal(err)
		}
		_ = resp.Body.Close()
		if resp.StatusCode != http.StatusForbidden {
			t.Errorf("as %s: status %d", claimed, resp.StatusCode)
		}
	}
}

func TestOwnerWithTLSRefusesPlainClients(t *testing.T) {
	t.Parallel()
	files, client := mutualTLS(t)
	entry, owner := newHop(t, files.HTTP(), client, func(o *relay.RouterOptions) { o.Secure = false })
	entry.start(t, testOptions{})
	owner.start(t, testOptions{})
	entry.shardPort(t).dial(t).metadata(9, false)
	if st := entry.router.Stats(); st.Failures[relay.HopRefused] == 0 || len(owner.Stats().Requests) != 0 {
		t.Errorf("%+v", st)
	}
}
