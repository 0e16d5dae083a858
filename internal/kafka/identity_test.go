package kafka

import (
	"context"
	"crypto/pbkdf2"
	"crypto/sha512"
	"crypto/tls"
	"crypto/x509"
	"encoding/binary"
	"errors"
	"log/slog"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/sasl"
	saslscram "github.com/twmb/franz-go/pkg/sasl/scram"

	"github.com/strandline/strandline/internal/harness/tlstest"
	"github.com/strandline/strandline/internal/kafka/login"
	"github.com/strandline/strandline/internal/kafka/login/oauth"
	"github.com/strandline/strandline/internal/kafka/stored/acl"
	"github.com/strandline/strandline/internal/server/tlsfiles"
)

// literalIssuer accepts messages of the form "NAME LIFETIME".
type literalIssuer struct{}

func (literalIssuer) Verify(_ context.Context, message []byte) (string, time.Time, error) {
	switch fields := strings.Fields(string(message)); fields[0] {
	case "outage":
		return "", time.Time{}, oauth.ErrUnavailable
	case "invalid":
		return "", time.Time{}, errors.New("invalid")
	default:
		return fields[0], time.Now().Add(must(time.ParseDuration(fields[1]))), nil
	}
}

func startLoginServer(t *testing.T, o Options) (_ *testServer, superuser string) {
	t.Helper()
	token, entry := newToken("root", "append,read,admin")
	tokens, _ := openTokens(t, entry)
	o.AuthTimeout, o.Issuer = patience, literalIssuer{}
	s := startServer(t, testOptions{tokens: tokens, Options: o})
	eventually(t, "the users to be loaded", func() bool { return s.stack.Broker.Directory().Current() != nil })
	return s, token
}

func (c *testClient) storePassword(user, password string) {
	c.t.Helper()
	salt := []byte("the salt of " + user)
	req := &kmsg.AlterUserSCRAMCredentialsRequest{Upsertions: []kmsg.AlterUserSCRAMCredentialsRequestUpsertion{{
		Name: user, Mechanism: int8(acl.SHA512), Iterations: 4096, Salt: salt,
		SaltedPassword: must(pbkdf2.Key(sha512.New, password, salt, 4096, sha512.Size)),
	}}}
	c.wantLoginCode(codeNone, roundTrip[*kmsg.AlterUserSCRAMCredentialsResponse](c, req).Results[0].ErrorCode)
}

func (c *testClient) wantLoginCode(want, got int16) {
	c.t.Helper()
	if got != want {
		c.t.Fatalf("got code %d, want %d", got, want)
	}
}

func (c *testClient) beginSASL(m login.Mechanism, version int16) int16 {
	c.t.Helper()
	return roundTrip[*kmsg.SASLHandshakeResponse](c, &kmsg.SASLHandshakeRequest{Version: version, Mechanism: string(m)}).ErrorCode
}

func (c *testClient) stepSASL(message string) *kmsg.SASLAuthenticateResponse {
	c.t.Helper()
	return roundTrip[*kmsg.SASLAuthenticateResponse](c, &kmsg.SASLAuthenticateRequest{Version: 2, SASLAuthBytes: []byte(message)})
}

// runSASL logs in with one of franz-go's mechanisms.
func (c *testClient) runSASL(m sasl.Mechanism, version int16) int16 {
	c.t.Helper()
	c.wantLoginCode(codeNone, c.beginSASL(login.Mechanism(m.Name()), version))
	session, message, err := m.Authenticate(c.t.Context(), "")
	for done := false; !done && err == nil; done, message, err = session.Challenge(message) {
		if version == 0 {
			c.sendBytes(append(binary.BigEndian.AppendUint32(nil, uint32(len(message))), message...))
			message = c.readFrame()
			continue
		}
		resp := c.stepSASL(string(message))
		if resp.ErrorCode != codeNone {
			return resp.ErrorCode
		}
		message = resp.SASLAuthBytes
	}
	must(0, err)
	return codeNone
}

func TestLoginWithPassword(t *testing.T) {
	t.Parallel()
	s, token := startLoginServer(t, Options{})
	root := s.dialAs(t, token)
	root.storePassword("user", "old")
	root.storePassword("other", "old")
	roundTrip[*kmsg.CreateACLsResponse](root, &kmsg.CreateACLsRequest{Version: 3, Creations: []kmsg.CreateACLsRequestCreation{{
		ResourceType: kmsg.ACLResourceTypeCluster, ResourceName: acl.ClusterName, ResourcePatternType: kmsg.ACLResourcePatternTypeLiteral,
		Principal: "User:user", Host: "127.0.0.1", Operation: kmsg.ACLOperationAlter, PermissionType: kmsg.ACLPermissionTypeAllow,
	}}})
	user := saslscram.Auth{Zid: "user", User: "user", Pass: "old"}.AsSha512Mechanism()
	framed, bare, plain := s.dial(t), s.dial(t), s.dialAs(t, "old")
	framed.wantLoginCode(codeNone, framed.runSASL(user, 1))
	framed.wantLoginCode(codeNone, framed.runSASL(user, 1))
	bare.wantLoginCode(codeNone, bare.runSASL(user, 0))
	bare.metadata(9, false)

	changing := s.dial(t)
	changing.wantLoginCode(codeNone, changing.runSASL(saslscram.Auth{User: "other", Pass: "old"}.AsSha512Mechanism(), 1))
	changing.wantLoginCode(codeSASLAuthenticationFailed, changing.runSASL(user, 1))
	root.wantLoginCode(codeSASLAuthenticationFailed, s.dialAs(t, "old").login(token))
	root.wantLoginCode(codeSASLAuthenticationFailed, s.dialAs(t, token).login("old"))

	framed.storePassword("user", "new")
	for _, c := range []*testClient{framed, bare, plain, changing} {
		c.wantClosed()
	}
	root.wantLoginCode(codeSASLAuthenticationFailed, s.dial(t).runSASL(user, 1))
	if n := s.Stats().FailedLogins[FailedLogin{login.SCRAM512, loginRefused}]; n != 2 {
		t.Errorf("counted %d refusals, want 2", n)
	}

	open, arriving := s.dialAs(t, "new"), s.dial(t)
	s.stack.Broker.Directory().Set(nil)
	open.send(&kmsg.MetadataRequest{})
	arriving.beginSASL(login.Plain, 1)
	arriving.send(&kmsg.SASLAuthenticateRequest{SASLAuthBytes: []byte("\x00user\x00new")})
	open.wantClosed()
	arriving.wantClosed()
	s.dialAs(t, token).createTopic("t")
}

func TestLoginWithOAuth(t *testing.T) {
	t.Parallel()
	s, _ := startLoginServer(t, Options{})
	begin := func(c *testClient) *testClient {
		c.wantLoginCode(codeNone, c.beginSASL(login.OAuthBearer, 1))
		return c
	}
	c := s.dial(t)
	for _, hours := range []time.Duration{1, 2} {
		resp := begin(c).stepSASL("alice " + (hours * time.Hour).String() + strings.Repeat(" ", 60<<10))
		if life := time.Duration(resp.SessionLifetimeMillis) * time.Millisecond; life.Round(time.Hour) != hours*time.Hour {
			t.Errorf("the session lasts %v, want %d hours", life, hours)
		}
		c.metadata(9, false)
	}
	c.wantLoginCode(codeSASLAuthenticationFailed, begin(c).stepSASL("bob 1h").ErrorCode)
	c.wantClosed()

	c = begin(s.dial(t))
	if resp := c.stepSASL("invalid"); resp.ErrorCode != codeNone || !strings.Contains(string(resp.SASLAuthBytes), "invalid_token") {
		t.Errorf("the error challenge: %+v", resp)
	}
	c.wantLoginCode(codeSASLAuthenticationFailed, c.stepSASL("\x01").ErrorCode)
	c.wantClosed()

	c = begin(s.dial(t))
	c.stepSASL("invalid")
	c.send(&kmsg.MetadataRequest{})
	c.wantClosed()

	c = begin(s.dial(t))
	c.send(&kmsg.SASLAuthenticateRequest{SASLAuthBytes: []byte("outage")})
	c.wantClosed()

	// An expired session can be renewed, but serves no request.
	c = s.dial(t)
	for range 2 {
		c.wantLoginCode(codeNone, begin(c).stepSASL("alice 1ms").ErrorCode)
		time.Sleep(20 * time.Millisecond)
	}
	c.send(&kmsg.MetadataRequest{})
	c.wantClosed()
	eventually(t, "the session to expire", func() bool { return s.Stats().Closed[string(closedAuth)] == 5 })
	failed := s.Stats().FailedLogins
	if failed[FailedLogin{login.OAuthBearer, loginRefused}] != 3 || failed[FailedLogin{login.OAuthBearer, loginUnavailable}] != 1 {
		t.Errorf("counted %v", failed)
	}
}

func TestLoginWithCertificateAndSASL(t *testing.T) {
	t.Parallel()
	authority := tlstest.NewAuthority(t, "test")
	cert, key := authority.Issue(t, t.TempDir(), "alice", time.Hour)
	files := must(tlsfiles.Open(tlsfiles.Config{Cert: cert, Key: key, KafkaClientCA: authority.File}, slog.New(slog.DiscardHandler)))
	t.Cleanup(func() { _ = files.Close() })
	s, token := startLoginServer(t, Options{TLS: files.Kafka(), CertificateName: func([]*x509.Certificate) (string, error) { return "alice", nil }})
	config := must(tlsfiles.Client{CA: authority.File, Cert: cert, Key: key}.TLS())
	config.ServerName = "localhost"
	dial := func() *testClient {
		c := s.dial(t)
		c.Conn = tls.Client(c.Conn, config)
		return c
	}
	c := dial()
	c.wantLoginCode(codeNone, c.login(token))
	c.createTopic("t")
	c = dial()
	c.wantLoginCode(codeTopicAuthorizationFailed, c.metadata(9, false, "t").Topics[0].ErrorCode)
	c.wantLoginCode(codeIllegalSASLState, c.login(token))

	for _, unfinished := range []func(*testClient){
		func(c *testClient) { c.login("wrong") },
		func(c *testClient) { c.beginSASL("GSSAPI", 1) },
		func(c *testClient) { c.beginSASL(login.SCRAM256, 1) },
		func(c *testClient) { c.beginSASL(login.OAuthBearer, 1); c.stepSASL("invalid") },
	} {
		c := dial()
		unfinished(c)
		_, _ = c.Write(frameOf(&kmsg.MetadataRequest{}, 9)) // the connection may be closed already
		c.wantClosed()
	}
}
