package kafka

import (
	"crypto/tls"
	"encoding/binary"
	"log/slog"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/strandline/strandline/internal/base/filewatch"
	"github.com/strandline/strandline/internal/harness/tlstest"
	"github.com/strandline/strandline/internal/server/access"
	"github.com/strandline/strandline/internal/server/tlsfiles"
)

func newToken(name, scopes string) (string, access.Entry) {
	token := access.NewToken()
	return token, must(access.NewEntry(name, scopes, token))
}

func openTokens(t testing.TB, entries ...access.Entry) (_ *access.Tokens, replace func(...access.Entry)) {
	t.Helper()
	path := filepath.Join(t.TempDir(), "tokens")
	replace = func(entries ...access.Entry) {
		text := ""
		for _, e := range entries {
			text += e.Line() + "\n"
		}
		must(0, os.WriteFile(path+".new", []byte(text), 0o600))
		must(0, os.Rename(path+".new", path))
	}
	replace(entries...)
	tokens := must(access.Open(path, slog.New(slog.DiscardHandler), filewatch.Start))
	t.Cleanup(func() { _ = tokens.Close() })
	return tokens, replace
}

func (c *testClient) login(token string) int16 {
	c.t.Helper()
	if resp := roundTrip[*kmsg.SASLHandshakeResponse](c, &kmsg.SASLHandshakeRequest{Version: 1, Mechanism: "PLAIN"}); resp.ErrorCode != codeNone {
		return resp.ErrorCode
	}
	return roundTrip[*kmsg.SASLAuthenticateResponse](c, &kmsg.SASLAuthenticateRequest{Version: 2, SASLAuthBytes: []byte("\x00user\x00" + token)}).ErrorCode
}

func (s *testServer) dialAs(t testing.TB, token string) *testClient {
	t.Helper()
	c := s.dial(t)
	if code := c.login(token); code != codeNone {
		t.Fatalf("authentication returned code %d", code)
	}
	return c
}

func TestSASL(t *testing.T) {
	t.Parallel()
	token, entry := newToken("app", "append,read")
	tokens, _ := openTokens(t, entry)
	s := startServer(t, testOptions{tokens: tokens, Options: Options{AuthTimeout: patience}})
	bare := func(c *testClient, token string) {
		roundTrip[*kmsg.SASLHandshakeResponse](c, &kmsg.SASLHandshakeRequest{Mechanism: "PLAIN"})
		c.sendBytes(append(binary.BigEndian.AppendUint32(nil, uint32(len(token)+3)), "\x00u\x00"+token...))
	}
	s.dialAs(t, token).createTopic("t")
	c := s.dial(t)
	roundTrip[*kmsg.ApiVersionsResponse](c, &kmsg.ApiVersionsRequest{})
	if bare(c, token); len(c.readFrame()) != 0 {
		t.Error("version 0 expects an empty response")
	}
	c.createTopic("t")

	for want, attempt := range map[int16]func(*testClient) int16{
		codeSASLAuthenticationFailed: func(c *testClient) int16 { return c.login(access.NewToken()) },
		codeUnsupportedSASLMechanism: func(c *testClient) int16 {
			return roundTrip[*kmsg.SASLHandshakeResponse](c, &kmsg.SASLHandshakeRequest{Version: 1, Mechanism: "GSSAPI"}).ErrorCode
		},
		codeIllegalSASLState: func(c *testClient) int16 {
			return roundTrip[*kmsg.SASLAuthenticateResponse](c, &kmsg.SASLAuthenticateRequest{SASLAuthBytes: []byte("\x00u\x00" + token)}).ErrorCode
		},
	} {
		c := s.dial(t)
		if code := attempt(c); code != want {
			t.Errorf("got code %d, want %d", code, want)
		}
		c.wantClosed()
	}
	for _, attempt := range []func(*testClient){
		func(c *testClient) { bare(c, "wrong") },
		func(c *testClient) { c.send(&kmsg.MetadataRequest{}) },
		func(c *testClient) { c.send(produceOf("t", 1, valueBatch("v"))) },
		func(c *testClient) { c.sendBytes([]byte("\x00\x01\x00\x01\x00\x12")) }, // one byte over 64 KiB
	} {
		c := s.dial(t)
		attempt(c)
		c.wantClosed()
	}
}

func TestReauthentication(t *testing.T) {
	t.Parallel()
	old, oldEntry := newToken("old", "append,read")
	next, nextEntry := newToken("next", "append,read")
	oldEntry.Expires = time.Now().Add(time.Hour).Truncate(time.Second)
	tokens, replace := openTokens(t, oldEntry, nextEntry)
	s := startServer(t, testOptions{tokens: tokens, Options: Options{AuthTimeout: patience}})
	authenticate := func(c *testClient, message string) *kmsg.SASLAuthenticateResponse {
		roundTrip[*kmsg.SASLHandshakeResponse](c, &kmsg.SASLHandshakeRequest{Version: 1, Mechanism: "PLAIN"})
		return roundTrip[*kmsg.SASLAuthenticateResponse](c, &kmsg.SASLAuthenticateRequest{Version: 2, SASLAuthBytes: []byte(message)})
	}
	renewed, stale := s.dial(t), s.dialAs(t, old)
	if life := authenticate(renewed, "u\x00u\x00"+old).SessionLifetimeMillis; life <= 0 || life > time.Hour.Milliseconds() {
		t.Errorf("the session lasts %d ms", life)
	}
	if resp := authenticate(renewed, "\x00u\x00"+next); resp.ErrorCode != codeNone || resp.SessionLifetimeMillis != 0 {
		t.Errorf("%+v", resp)
	}
	stale.createTopic("t")
	s.uploads.closed.Store(true)
	req := produceOf("t", -1, valueBatch("v"))
	stale.send(req)
	eventually(t, "the batch to be on the disk", func() bool { return renewed.fetch(fetchOf("t", 1, 0)).ErrorCode == codeNone })
	replace(nextEntry)
	eventually(t, "the revocation", func() bool { return s.Stats().Closed[string(closedAuth)] == 1 })
	s.uploads.closed.Store(false)
	if got := receive[*kmsg.ProduceResponse](stale, req).Topics[0].Partitions[0]; got.ErrorCode != codeNone {
		t.Errorf("the batch in flight: %+v", got)
	}
	stale.wantClosed()
	if got := renewed.produce(req); got.BaseOffset != 1 {
		t.Errorf("with the next token: %+v", got)
	}
	for _, message := range []string{"\x00u\x00" + old, "\x00\x00" + next, "other\x00u\x00" + next} {
		c := s.dialAs(t, next)
		if code := authenticate(c, message).ErrorCode; code != codeSASLAuthenticationFailed {
			t.Errorf("%.8q got code %d", message, code)
		}
		c.wantClosed()
	}
}

func TestAuthTimeout(t *testing.T) {
	t.Parallel()
	_, entry := newToken("app", "read")
	tokens, _ := openTokens(t, entry)
	s := startServer(t, testOptions{tokens: tokens, Options: Options{AuthTimeout: 50 * time.Millisecond}})
	silent, slow := s.dial(t), s.dial(t)
	slow.sendBytes([]byte("\x00\x00\xff\x00\x00\x12"))
	silent.wantClosed()
	slow.wantClosed()
}

func TestTokenRights(t *testing.T) {
	t.Parallel()
	writer, writerEntry := newToken("writer", "append,read")
	reader, readerEntry := newToken("reader", "read")
	team, teamEntry := newToken("team", "append,read")
	expiring, expiringEntry := newToken("expiring", "read")
	teamEntry.Streams = access.Prefixes{"topics/team-"}
	tokens, replace := openTokens(t, writerEntry, readerEntry, teamEntry, expiringEntry)
	s := startServer(t, testOptions{tokens: tokens, Options: Options{AuthTimeout: patience}})
	w, r, limited, e := s.dialAs(t, writer), s.dialAs(t, reader), s.dialAs(t, team), s.dialAs(t, expiring)
	w.createTopic("t")
	limited.createTopic("team-a")
	for _, code := range []int16{
		r.produce(produceOf("t", 1, valueBatch("v"))).ErrorCode, limited.produce(produceOf("t", 1, valueBatch("v"))).ErrorCode,
		limited.fetch(fetchOf("t", 0, 0)).ErrorCode, limited.metadata(9, false, "t").Topics[0].ErrorCode,
		roundTrip[*kmsg.DeleteTopicsResponse](w, &kmsg.DeleteTopicsRequest{TopicNames: []string{"t"}}).Topics[0].ErrorCode,
	} {
		if code != codeTopicAuthorizationFailed {
			t.Errorf("got code %d, want TOPIC_AUTHORIZATION_FAILED", code)
		}
	}
	if topics := limited.metadata(9, false).Topics; len(topics) != 1 || *topics[0].Topic != "team-a" {
		t.Errorf("a limited token lists %+v", topics)
	}

	r.send(fetchOf("t", 0, time.Hour))
	teamEntry.Scopes, expiringEntry.Expires = []string{access.Read}, time.Now().Add(2*time.Second).Truncate(time.Second)
	replace(writerEntry, teamEntry, expiringEntry)
	r.wantClosed()
	limited.wantClosed()
	e.wantClosed()
	w.createTopic("t")
	if code := s.dial(t).login(expiring); code != codeSASLAuthenticationFailed {
		t.Errorf("an expired token got code %d", code)
	}
}

func TestTLS(t *testing.T) {
	t.Parallel()
	authority := tlstest.NewAuthority(t, "test")
	cert, key := authority.Issue(t, t.TempDir(), "server", time.Hour)
	files := must(tlsfiles.Open(tlsfiles.Config{Cert: cert, Key: key}, slog.New(slog.DiscardHandler)))
	t.Cleanup(func() { _ = files.Close() })
	s := startServer(t, testOptions{Options: Options{TLS: files.Kafka(), AuthTimeout: patience}})
	config := must(tlsfiles.Client{CA: authority.File}.TLS())
	config.ServerName = "localhost"
	c := s.dial(t)
	c.Conn = tls.Client(c.Conn, config)
	if code := c.login("any password, because there are no tokens"); code != codeNone {
		t.Fatalf("got code %d", code)
	}
	c.createTopic("t")
	plain := s.dial(t)
	plain.send(&kmsg.ApiVersionsRequest{})
	plain.wantClosed()
}
