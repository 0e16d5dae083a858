package kafkaclients

import (
	"crypto/rand"
	"errors"
	"net"
	"os"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/strandline/strandline/internal/harness/child"
	"github.com/strandline/strandline/internal/harness/testport"
	"github.com/strandline/strandline/internal/harness/tlstest"
)

// leaderConn is a client of the port of a partition's leader. It skips the bootstrap port, where the
// entry would check its rights, so every refusal of a request is the owner's.
type leaderConn struct {
	t      *testing.T
	topic  string
	broker *kgo.Broker
	dials  atomic.Int32
}

func (s server) dialLeader(t *testing.T, j job) *leaderConn {
	bootstrap := openFranz(t, s.endpoint).SeedBrokers()[0]
	await(t, "find the leader", func() bool {
		j.Address = namedBrokers(t, bootstrap, j.Topic)["partition 0"].address
		return j.Address != ""
	})
	c := &leaderConn{t: t, topic: j.Topic}
	c.broker = openFranz(t, j.endpoint, kgo.WithHooks(c), kgo.DisableClientMetrics(), kgo.ConnIdleTimeout(patience), kgo.RequestTimeoutOverhead(patience)).SeedBrokers()[0]
	return c
}

func (c *leaderConn) OnBrokerConnect(kgo.BrokerMetadata, time.Duration, net.Conn, error) {
	c.dials.Add(1)
}

// listOffsets succeeds only at the partition's owner, and only with a right on the topic.
func (c *leaderConn) listOffsets() error {
	resp, err := listOne(7, c.topic, 0, -1).RequestWith(deadline(c.t), c.broker)
	if err != nil {
		return err
	}
	return kerr.ErrorForCode(resp.Topics[0].Partitions[0].ErrorCode)
}

func (c *leaderConn) awaitError(want *kerr.Error) {
	c.t.Helper()
	await(c.t, "get "+want.Message, func() bool { return errors.Is(c.listOffsets(), want) })
}

func (c *leaderConn) requireOneConnection() {
	c.t.Helper()
	if n := c.dials.Load(); n != 1 {
		c.t.Errorf("the client connected %d times, want once", n)
	}
}

func checkAccess(t *testing.T) {
	t.Parallel()
	s := upWithLogins(t)
	for _, mechanism := range []feature{scram256, scram512, saslPlain, certificates, oauthBearer} {
		t.Run(string(mechanism), func(t *testing.T) { s.checkACLs(t, mechanism) })
	}
	t.Run("strangers", s.refuseStrangers)
	t.Run("password", s.replacePassword)
	t.Run("token", s.removeToken)
	t.Run("reauthentication", s.reauthenticate)
}

// checkACLs revokes the rights of an open connection, and then grants them for one host at a time.
func (s loginServer) checkACLs(t *testing.T, mechanism feature) {
	const entryHost, clientHost = "127.0.0.1", "127.0.0.2"
	probe, err := net.Listen("tcp", clientHost+":0")
	if err != nil {
		t.Skipf("the loopback interface lacks %s: %v", clientHost, err)
	}
	must(t, probe.Close())
	j := s.enrol(t, mechanism, "hosts-"+string(mechanism))
	j.From = clientHost
	c := s.dialLeader(t, j)
	must(t, c.listOffsets())

	deleted, err := (&kmsg.DeleteACLsRequest{Filters: []kmsg.DeleteACLsRequestFilter{{
		ResourceType: kmsg.ACLResourceTypeTopic, ResourceName: &j.Topic, ResourcePatternType: kmsg.ACLResourcePatternTypeLiteral,
		Operation: kmsg.ACLOperationAny, PermissionType: kmsg.ACLPermissionTypeAny,
	}}}).RequestWith(deadline(t), openFranz(t, s.endpoint).SeedBrokers()[0])
	must(t, err)
	must(t, kerr.ErrorForCode(deleted.Results[0].ErrorCode))
	c.awaitError(kerr.TopicAuthorizationFailed)

	name := strings.TrimPrefix(deleted.Results[0].MatchingACLs[0].Principal, "User:")
	right := onName(kmsg.ACLOperationWrite, kmsg.ACLResourceTypeTopic, j.Topic)
	right.Host = entryHost
	permit(t, s.endpoint, name, right)
	refused(t, c.listOffsets(), "TOPIC_AUTHORIZATION_FAILED")
	right.Host = clientHost
	permit(t, s.endpoint, name, right)
	must(t, c.listOffsets())
	c.requireOneConnection()
}

// refuseStrangers checks that a connection gains nothing from being relayed by a writer.
func (s loginServer) refuseStrangers(t *testing.T) {
	j := s.enrol(t, certificates, "strangers")
	permit(t, s.endpoint, "*", onName(kmsg.ACLOperationRead, kmsg.ACLResourceTypeTopic, j.Topic))
	must(t, s.dialLeader(t, j).listOffsets())
	// With the same name, the client offers this authority's certificate.
	foreign := clientCertificate(t, tlstest.NewAuthority(t, "clients"), j.Topic+".example")
	for what, e := range map[string]endpoint{
		"no login":                        {CA: s.CA},
		"no TLS":                          {Password: s.Password},
		"a wrong token":                   {CA: s.CA, Password: "wrong"},
		"an unknown user":                 {CA: s.CA, Mechanism: scram256, Password: "wrong"},
		"another authority's certificate": {CA: s.CA, Certificate: foreign},
	} {
		if s.dialLeader(t, job{endpoint: e, Topic: j.Topic}).listOffsets() == nil {
			t.Errorf("a client with %s was served", what)
		}
	}
}

func (s loginServer) replacePassword(t *testing.T) {
	j := s.enrol(t, scram256, "password")
	c := s.dialLeader(t, j)
	must(t, c.listOffsets())
	j.Password = "another"
	putUser(t, s.endpoint, j.endpoint)
	c.awaitError(kerr.SaslAuthenticationFailed)
	must(t, s.dialLeader(t, j).listOffsets())
}

func (s loginServer) removeToken(t *testing.T) {
	j, path := job{endpoint: s.endpoint, Topic: "token"}, flagValue(s.args, "--token-file")
	must(t, franz{}.createTopic(deadline(t), j))
	appendFile(t, path+".without", fileText(t, path))
	token, line, _ := strings.Cut(strandline(t, "token", "new", "removed", "--scopes", "read"), "\n")
	appendFile(t, path, line)
	j.Password = token
	c := s.dialLeader(t, j)
	await(t, "load the token", func() bool { return c.listOffsets() == nil })
	must(t, os.Rename(path+".without", path))
	c.awaitError(kerr.SaslAuthenticationFailed)
}

// reauthenticate uses one connection beyond the life of its first OAuth token.
func (s loginServer) reauthenticate(t *testing.T) {
	const lifetime = 10 * time.Second
	c := s.dialLeader(t, s.enrol(t, oauthBearer, "reauthentication"))
	s.issuer.SetLifetime(lifetime)
	await(t, "log in before the token expires", func() bool { return c.listOffsets() == nil })
	c.dials.Store(1)
	s.issuer.SetLifetime(time.Hour)
	child.Pause(t.Context(), lifetime)
	must(t, c.listOffsets())
	c.requireOneConnection()
}

// checkSecondHop looks for secrets in the traffic between the entry and the owner. The run without
// TLS shows that it would find them.
func checkSecondHop(t *testing.T) {
	t.Parallel()
	t.Run("TLS", func(t *testing.T) {
		front := testport.Address(t)
		searchSecondHop(t, front, secured(t, "append,read", "--advertise", "https://"+front))
	})
	t.Run("mutual TLS", func(t *testing.T) {
		front, authority := testport.Address(t), tlstest.NewAuthority(t, "clients")
		writers := clientCertificate(t, authority, "writer")
		s := secured(t, "append,read", "--advertise", "https://"+front, "--tls-client-ca", authority.File, "--client-cert", writers, "--client-key", writers)
		s.Certificate = clientCertificate(t, authority, user)
		j := searchSecondHop(t, front, s)
		if j.Certificate = ""; s.dialLeader(t, j).listOffsets() == nil {
			t.Error("a client without a certificate was served")
		}
	})
	t.Run("plaintext", func(t *testing.T) {
		front := testport.Address(t)
		token, tokens := tokenFile(t, "append,read")
		s := up(t, "--token-file", tokens, "--advertise", "http://"+front)
		s.Password = token
		searchSecondHop(t, front, s)
	})
}

// searchSecondHop returns the job that it has run.
func searchSecondHop(t *testing.T, advertised string, s server) job {
	var hop recording
	tap(t, advertised, s, &hop)
	secret := rand.Text()
	value := []byte(strings.Repeat(secret, 10_000))
	j := job{endpoint: s.endpoint, Topic: "secrets"}
	producer := openFranz(t, s.endpoint, kgo.AllowAutoTopicCreation(), kgo.ProducerBatchCompression(kgo.NoCompression()))
	must(t, producer.ProduceSync(deadline(t), &kgo.Record{Topic: j.Topic, Value: value}).FirstErr())
	startConsumer(t, franz{}, j).expect(t, []record{{Value: value}})

	seen, wantVisible := hop.String(), s.CA == ""
	if len(seen) < 2*len(value) {
		t.Fatalf("the hop carried %d bytes, too few for a record of %d in both directions", len(seen), len(value))
	}
	for what, text := range map[string]string{"record": secret, "token": s.Password} {
		if visible := strings.Contains(seen, text); visible != wantVisible {
			t.Errorf("the %s is visible: got %t, want %t", what, visible, wantVisible)
		}
	}
	return j
}
