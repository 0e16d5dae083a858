package oidctest

import (
	"crypto/rand"
	"crypto/rsa"
	"net/http/httptest"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/go-jose/go-jose/v4"
	"github.com/go-jose/go-jose/v4/jwt"
)

const (
	// Audience is the default audience of tokens.
	Audience = "strandline"
	// ClientSecret is every client's secret at the token endpoint.
	ClientSecret = "oidctest-secret"
)

// Issuer is a running issuer. It is safe for concurrent use.
type Issuer struct {
	URL      string
	TokenURL string
	KeysURL  string

	t        testing.TB
	down     atomic.Bool
	lifetime atomic.Int64
	granted  atomic.Int64

	mu   sync.Mutex
	keys []jose.JSONWebKey // the last one signs
}

// Claims is a token's payload.
type Claims struct {
	jwt.Claims
	ClientID string `json:"client_id,omitempty"`
}

// Start runs an issuer until the test ends.
func Start(t testing.TB) *Issuer {
	t.Helper()
	i := &Issuer{t: t}
	i.SetLifetime(time.Hour)
	i.Rotate()
	server := httptest.NewUnstartedServer(i.handler())
	i.URL = "http://" + server.Listener.Addr().String()
	i.TokenURL = i.URL + "/token"
	i.KeysURL = i.URL + "/keys"
	server.Start()
	t.Cleanup(server.Close)
	return i
}

// SetDown starts or ends an outage, during which every request gets status 503.
func (i *Issuer) SetDown(down bool) { i.down.Store(down) }

// SetLifetime sets the lifetime of the token endpoint's tokens. The default is one hour.
func (i *Issuer) SetLifetime(lifetime time.Duration) { i.lifetime.Store(int64(lifetime)) }

// Granted counts the tokens that the token endpoint has returned.
func (i *Issuer) Granted() int { return int(i.granted.Load()) }

// Rotate publishes a new key and signs later tokens with it. Older keys stay published.
func (i *Issuer) Rotate() {
	key, err := rsa.GenerateKey(rand.Reader, 2048)
	if err != nil {
		i.t.Fatalf("generate a signing key: %v", err)
	}
	i.mu.Lock()
	defer i.mu.Unlock()
	i.keys = append(i.keys, jose.JSONWebKey{Key: key, KeyID: rand.Text(), Algorithm: string(jose.RS256), Use: "sig"})
}

// RemoveOldKeys stops publishing every key except the newest.
func (i *Issuer) RemoveOldKeys() {
	i.mu.Lock()
	defer i.mu.Unlock()
	i.keys = i.keys[len(i.keys)-1:]
}

// PublicKeys returns the published keys.
func (i *Issuer) PublicKeys() []jose.JSONWebKey {
	i.mu.Lock()
	defer i.mu.Unlock()
	var public []jose.JSONWebKey
	for _, key := range i.keys {
		public = append(public, key.Public())
	}
	return public
}

// Token returns a signed token, even during an outage.
func (i *Issuer) Token(subject string, lifetime time.Duration) string {
	return i.Sign(i.Claims(subject, lifetime))
}

// Claims returns valid claims, which a test can change before it calls Sign.
func (i *Issuer) Claims(subject string, lifetime time.Duration) Claims {
	now := time.Now()
	return Claims{Claims: jwt.Claims{
		Issuer:   i.URL,
		Subject:  subject,
		Audience: jwt.Audience{Audience},
		IssuedAt: jwt.NewNumericDate(now),
		Expiry:   jwt.NewNumericDate(now.Add(lifetime)),
	}}
}

// Sign returns a token signed with the newest key.
func (i *Issuer) Sign(claims Claims) string {
	i.mu.Lock()
	key := jose.SigningKey{Algorithm: jose.RS256, Key: i.keys[len(i.keys)-1]}
	i.mu.Unlock()
	signer, err := jose.NewSigner(key, new(jose.SignerOptions).WithType("JWT"))
	if err != nil {
		i.t.Errorf("create a signer: %v", err)
		return ""
	}
	token, err := jwt.Signed(signer).Claims(claims).Serialize()
	if err != nil {
		i.t.Errorf("sign a token: %v", err)
	}
	return token
}

// Message returns the OAUTHBEARER message that presents a token.
func Message(token string) []byte {
	return []byte("n,,\x01auth=Bearer " + token + "\x01\x01")
}
