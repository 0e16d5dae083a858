package login

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/strandline/strandline/internal/kafka/stored/acl"
)

// ErrUnavailable means that a login could not be decided. The client must be made to retry, which
// Kafka clients do after a disconnect but not after an authentication error.
var ErrUnavailable = errors.New("the login cannot be checked now")

// Tokens are those of the token file. *access.Tokens implements it.
type Tokens interface {
	// Lists reports whether the file has a token, even an expired one.
	Lists(token string) bool
	// Connect returns an error unless a token is valid. Until stop is called, it calls revoked if the
	// token expires, is removed or loses rights. expires is zero for a token without an end.
	Connect(token, from string, revoked func()) (stop func(), expires time.Time, err error)
}

// Issuer checks the first message of OAUTHBEARER. *oauth.Verifier implements it.
type Issuer interface {
	// Verify returns oauth.ErrUnavailable if it cannot decide. Its errors are shown to the client.
	Verify(ctx context.Context, message []byte) (name string, expires time.Time, err error)
}

// Mechanism is a way to authenticate. It is a metric label.
type Mechanism string

// The mechanisms. All but Certificate have their names in SASL.
const (
	Plain       Mechanism = "PLAIN"
	SCRAM256    Mechanism = "SCRAM-SHA-256"
	SCRAM512    Mechanism = "SCRAM-SHA-512"
	OAuthBearer Mechanism = "OAUTHBEARER"
	Certificate Mechanism = "certificate"
)

// Identity is who a connection belongs to. It is plain data, so any writer can admit it.
type Identity struct {
	Mechanism Mechanism
	// At most one of Token and Principal is set, and neither without a token file.
	Token     string
	Principal string // such as "User:alice"
	// Credential is what verified a user's password, and otherwise zero.
	Credential CredentialVersion
	// Expires is the end of an OAuth token, and otherwise zero.
	Expires time.Time
}

// Expired reports whether the identity's OAuth token has expired.
func (id Identity) Expired() bool { return !id.Expires.IsZero() && !time.Now().Before(id.Expires) }

// Service authenticates the clients of one writer. It is safe for concurrent use.
type Service struct {
	// KeepSessions leaves sessions open when their password is replaced. Set it before Run.
	KeepSessions bool

	directory *acl.Directory
	tokens    Tokens
	issuer    Issuer
	decoys    decoyCache
	passwords *passwords

	mu      sync.Mutex
	watches map[*watch]struct{}
}

// New returns a service, which needs Run. Without tokens it offers only PLAIN, and accepts any
// password. Without an issuer it does not offer OAUTHBEARER.
func New(directory *acl.Directory, tokens Tokens, issuer Issuer) *Service {
	return &Service{directory: directory, tokens: tokens, issuer: issuer, passwords: newPasswords(), watches: map[*watch]struct{}{}}
}

// Mechanisms lists the SASL mechanisms that Begin accepts.
func (s *Service) Mechanisms() []Mechanism {
	switch {
	case s.tokens == nil:
		return []Mechanism{Plain}
	case s.issuer == nil:
		return []Mechanism{Plain, SCRAM256, SCRAM512}
	}
	return []Mechanism{Plain, SCRAM256, SCRAM512, OAuthBearer}
}

// directoryWait covers the first load after a start, and is well below the time allowed for a login.
const directoryWait = 2 * time.Second

// AwaitDirectory waits briefly for the users and ACLs to be loaded, or returns ErrUnavailable.
func (s *Service) AwaitDirectory(ctx context.Context) (*acl.Snapshot, error) {
	if snapshot := s.directory.Current(); snapshot != nil {
		return snapshot, nil
	}
	ctx, cancel := context.WithTimeout(ctx, directoryWait)
	defer cancel()
	for {
		changed := s.directory.Changed()
		if snapshot := s.directory.Current(); snapshot != nil {
			return snapshot, nil
		}
		select {
		case <-changed:
		case <-ctx.Done():
			return nil, fmt.Errorf("%w: the users and ACLs are not loaded; see this writer's earlier warnings, and check its connection to the catalog", ErrUnavailable)
		}
	}
}
