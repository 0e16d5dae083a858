package oauth

import (
	"encoding/base64"
	"errors"
	"log/slog"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/go-jose/go-jose/v4/jwt"

	"github.com/strandline/strandline/internal/harness/oidctest"
)

func newVerifier(t *testing.T, source *oidctest.Issuer, claim string) *Verifier {
	t.Helper()
	v, err := New(Config{Issuer: source.URL, Audience: []string{"first", oidctest.Audience}, Claim: claim, Logger: slog.New(slog.DiscardHandler)})
	if err != nil {
		t.Fatal(err)
	}
	return v
}

func run(t *testing.T, v *Verifier) *Verifier {
	var running sync.WaitGroup
	running.Go(func() { v.Run(t.Context()) })
	t.Cleanup(running.Wait)
	return v
}

func expect(t *testing.T, v *Verifier, token string, want error) {
	t.Helper()
	name, _, err := v.Verify(t.Context(), oidctest.Message(token))
	if !errors.Is(err, want) || (name == "") != (want != nil) {
		t.Errorf("got %q and %v, want the error %v", name, err, want)
	}
	if err == nil {
		return
	}
	if strings.Contains(err.Error(), token) || strings.Contains(err.Error(), "SECRET") {
		t.Errorf("the error quotes the token: %v", err)
	}
}

func TestClaims(t *testing.T) {
	t.Parallel()
	source := oidctest.Start(t)
	v := run(t, newVerifier(t, source, ""))
	in := func(d time.Duration) *jwt.NumericDate { return jwt.NewNumericDate(time.Now().Add(d)) }
	for name, c := range map[string]struct {
		change func(*jwt.Claims)
		want   error
	}{
		"two audiences":  {func(c *jwt.Claims) { c.Audience = jwt.Audience{"other", "first"} }, nil},
		"clock skew":     {func(c *jwt.Claims) { c.NotBefore = in(time.Minute) }, nil},
		"not yet valid":  {func(c *jwt.Claims) { c.NotBefore = in(10 * time.Minute) }, errClaims},
		"other issuer":   {func(c *jwt.Claims) { c.Issuer += "/SECRET" }, errClaims},
		"other audience": {func(c *jwt.Claims) { c.Audience = jwt.Audience{"SECRET"} }, errAudience},
		"no audience":    {func(c *jwt.Claims) { c.Audience = nil }, errNoAudience},
		"expired":        {func(c *jwt.Claims) { c.Expiry = in(-time.Second) }, errExpired},
		"no expiry":      {func(c *jwt.Claims) { c.Expiry = nil }, errExpired},
		"no subject":     {func(c *jwt.Claims) { c.Subject = "" }, errName},
	} {
		t.Run(name, func(t *testing.T) {
			claims := source.Claims("SECRET", time.Hour)
			c.change(&claims.Claims)
			expect(t, v, source.Sign(claims), c.want)
		})
	}
}

func TestTheConfiguredClaimNamesThePrincipal(t *testing.T) {
	t.Parallel()
	source := oidctest.Start(t)
	v := run(t, newVerifier(t, source, "client_id"))
	claims := source.Claims("alice", time.Hour)
	expect(t, v, source.Sign(claims), errName)
	claims.ClientID = "billing"
	pairs := "|auth=Bearer " + source.Sign(claims) + "||"
	name, expires, err := v.Verify(t.Context(), wire("n,a=billing,"+pairs))
	if name != "billing" || !expires.Equal(claims.Expiry.Time()) {
		t.Errorf("got %q until %v (%v)", name, expires, err)
	}
	if _, _, err := v.Verify(t.Context(), wire("n,a=alice,"+pairs)); !errors.Is(err, errAuthorizationID) {
		t.Errorf("another authorization ID got %v", err)
	}
}

func TestTokensNeedTheIssuersSignature(t *testing.T) {
	t.Parallel()
	source := oidctest.Start(t)
	v := run(t, newVerifier(t, source, ""))
	alice := strings.Split(source.Token("alice", time.Hour), ".")
	bob := strings.Split(source.Token("bob", time.Hour), ".")
	expect(t, v, alice[0]+"."+bob[1]+"."+alice[2], errSignature)
	for _, algorithm := range []string{"none", "HS256", "SECRET"} {
		header := base64.RawURLEncoding.EncodeToString([]byte(`{"alg":"` + algorithm + `"}`))
		expect(t, v, header+"."+alice[1]+".", errMalformed)
	}
	expect(t, v, "SECRET", errMalformed)
	expect(t, v, strings.Repeat("a", maxMessageBytes), errTooLarge)
}

func TestStartDuringAnOutage(t *testing.T) {
	t.Parallel()
	source := oidctest.Start(t)
	source.SetDown(true)
	v := run(t, newVerifier(t, source, ""))
	token := source.Token("alice", time.Hour)
	expect(t, v, token, ErrUnavailable)
	source.SetDown(false)
	expect(t, v, token, nil)
}

func TestNewNeedsAnAudience(t *testing.T) {
	for _, audience := range [][]string{nil, {""}} {
		if _, err := New(Config{Issuer: "https://localhost", Audience: audience}); err == nil {
			t.Errorf("the audience %q was accepted", audience)
		}
	}
}
