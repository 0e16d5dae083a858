package oauth

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"time"

	"github.com/coreos/go-oidc/v3/oidc"
)

// ErrUnavailable means that a token could not be checked. The client should retry.
var ErrUnavailable = errors.New("the OIDC issuer's signing keys are unavailable; retry, and check that the writer can reach --kafka-oidc-issuer or --kafka-oidc-keys")

// These replace the libraries' errors, which quote parts of the token.
var (
	errMalformed       = errors.New("the token is not a JWT signed with RSA, ECDSA or Ed25519; request a signed JWT from the issuer")
	errSignature       = errors.New("the token is not signed with a current key of the issuer; request a new token")
	errExpired         = errors.New("the token has expired or has no expiry; request a new token")
	errClaims          = errors.New("the token names another issuer, is not valid yet or has malformed claims; compare its iss claim with --kafka-oidc-issuer, and check its nbf claim")
	errAudience        = errors.New("the token is for another audience; request one for this deployment, or add its audience to --kafka-oidc-audience")
	errNoAudience      = errors.New("the token names no audience; if another claim holds it, such as client_id, set --kafka-oidc-audience-claim")
	errName            = errors.New("the token does not name a principal")
	errAuthorizationID = errors.New("the authorization ID differs from the token's principal; leave it empty")
)

// Config describes the tokens that a Verifier accepts.
type Config struct {
	// Issuer is the exact value of the iss claim. Without Keys, it is also the URL for discovery.
	Issuer string
	// Keys is the URL or the file of a JSON Web Key Set. Every URL needs https, except on loopback.
	Keys string
	// CAFile replaces the system's CAs for discovery and for the keys' URL.
	CAFile string
	// TokenFile has a bearer token for the URL in Keys.
	TokenFile string
	// AudienceClaims lists the claims that may hold the audience. The default is "aud".
	AudienceClaims []string
	// Audience lists the accepted audiences. A token needs one of them.
	Audience []string
	// Claim holds the principal's name. The default is "sub".
	Claim string
	// Logger receives the issuer's outages. The default is slog.Default().
	Logger *slog.Logger
}

// Verifier checks logins. It is safe for concurrent use.
type Verifier struct {
	cfg    Config
	keys   *keyCache
	checks oidc.Config
}

// New validates cfg without contacting the issuer, so that a writer can start
// during the issuer's outage. The caller must also call Run.
func New(cfg Config) (*Verifier, error) {
	source, err := newKeySource(cfg)
	if err != nil {
		return nil, err
	}
	if len(cfg.Audience) == 0 || slices.Contains(cfg.Audience, "") {
		return nil, errors.New("--kafka-oidc-audience is empty; set it to the aud claim of this deployment's tokens")
	}
	if slices.Contains(cfg.AudienceClaims, "") {
		return nil, errors.New("--kafka-oidc-audience-claim has an empty name; use claims such as aud or client_id")
	}
	if len(cfg.AudienceClaims) == 0 {
		cfg.AudienceClaims = []string{"aud"}
	}
	cfg.Claim = cmp.Or(cfg.Claim, "sub")
	logger := cmp.Or(cfg.Logger, slog.Default()).With("issuer", cfg.Issuer)
	// go-oidc accepts only one audience, so checkAudience checks the list.
	checks := oidc.Config{SkipClientIDCheck: true}
	for _, algorithm := range algorithms() {
		checks.SupportedSigningAlgs = append(checks.SupportedSigningAlgs, string(algorithm))
	}
	return &Verifier{cfg: cfg, keys: newKeyCache(source, logger), checks: checks}, nil
}

// Run fetches and refreshes the issuer's keys until ctx ends. Call it once.
func (v *Verifier) Run(ctx context.Context) { v.keys.run(ctx) }

// Verify checks a client's first OAUTHBEARER message, and returns the principal's
// name and the token's expiry. It may wait a few seconds for a new key. Every
// error other than ErrUnavailable is a refusal, and is safe to send to the client.
func (v *Verifier) Verify(ctx context.Context, saslMessage []byte) (name string, expires time.Time, err error) {
	login, err := parseMessage(saslMessage)
	if err != nil {
		return "", time.Time{}, err
	}
	token, err := v.verifyToken(ctx, login.token)
	if err != nil {
		return "", time.Time{}, err
	}
	var claims claimSet
	if err := token.Claims(&claims); err != nil {
		return "", time.Time{}, errClaims
	}
	if err := v.checkAudience(claims); err != nil {
		return "", time.Time{}, err
	}
	name, err = v.principalName(claims)
	if err != nil {
		return "", time.Time{}, err
	}
	if login.authorizationID != "" && login.authorizationID != name {
		return "", time.Time{}, errAuthorizationID
	}
	return name, token.Expiry, nil
}

func (v *Verifier) verifyToken(ctx context.Context, raw string) (*oidc.IDToken, error) {
	// go-oidc checks the signature only if the token parses.
	signature := &signatureCheck{keys: v.keys, err: errMalformed}
	token, err := oidc.NewVerifier(v.cfg.Issuer, signature, &v.checks).Verify(ctx, raw)
	if signature.err != nil {
		return nil, signature.err
	}
	var expired *oidc.TokenExpiredError
	if errors.As(err, &expired) {
		return nil, errExpired
	}
	if err != nil {
		return nil, errClaims
	}
	return token, nil
}

type claimSet map[string]json.RawMessage

// strings returns nothing unless the claim is a string or a list of strings.
func (c claimSet) strings(name string) []string {
	var list []string
	if json.Unmarshal(c[name], &list) == nil {
		return list
	}
	var one string
	if json.Unmarshal(c[name], &one) == nil {
		return []string{one}
	}
	return nil
}

func (v *Verifier) checkAudience(claims claimSet) error {
	refusal := errNoAudience
	for _, claim := range v.cfg.AudienceClaims {
		for _, audience := range claims.strings(claim) {
			if slices.Contains(v.cfg.Audience, audience) {
				return nil
			}
			refusal = errAudience
		}
	}
	return refusal
}

func (v *Verifier) principalName(claims claimSet) (string, error) {
	var name string
	if err := json.Unmarshal(claims[v.cfg.Claim], &name); err != nil || name == "" {
		return "", fmt.Errorf("%w; have the issuer set the claim %q to a non-empty string, or choose another with --kafka-oidc-claim", errName, v.cfg.Claim)
	}
	return name, nil
}

// signatureCheck is the oidc.KeySet of one login. It keeps its error, because
// go-oidc returns only the error's text.
type signatureCheck struct {
	keys *keyCache
	err  error
}

func (s *signatureCheck) VerifySignature(ctx context.Context, token string) ([]byte, error) {
	payload, err := s.keys.verify(ctx, token)
	s.err = err
	return payload, err
}
