package login

import (
	"bytes"
	"context"
	"crypto/pbkdf2"
	"crypto/subtle"
	"encoding/base64"
	"errors"
	"fmt"
	"maps"
	"regexp"
	"strconv"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/strandline/strandline/internal/kafka/stored/acl"
)

const (
	testToken = "the-token"
	testFrom  = "127.0.0.1:1"
	javaSalt  = "1b8zq0w4k7m2x9c5v3n6p1r8ty"
)

type oneToken struct{}

func (oneToken) Lists(token string) bool { return token == testToken }

func (oneToken) Connect(token, _ string, _ func()) (func(), time.Time, error) {
	if token != testToken {
		return nil, time.Time{}, errors.New("unknown token")
	}
	return func() {}, time.Time{}, nil
}

func must[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}

func derive(m acl.Mechanism, password string, salt []byte, iterations int) (c acl.Credential, clientKey []byte) {
	hash := hashOf(m)
	salted := must(pbkdf2.Key(hash, password, salt, iterations, hash().Size()))
	clientKey, stored := keyedHash(hash, salted, "Client Key"), hash()
	stored.Write(clientKey)
	return acl.Credential{Iterations: int32(iterations), Salt: salt, StoredKey: stored.Sum(nil), ServerKey: keyedHash(hash, salted, "Server Key")}, clientKey
}

func snapshotOf(passwords map[string]string) *acl.Snapshot {
	s := &acl.Snapshot{Credentials: map[acl.CredentialID]acl.Credential{}, DecoyKey: []byte("key")}
	for user, password := range passwords {
		for _, m := range []acl.Mechanism{acl.SHA256, acl.SHA512} {
			s.Credentials[acl.CredentialID{User: user, Mechanism: m}], _ = derive(m, password, []byte(javaSalt), 2)
		}
	}
	return s
}

func serviceOf(passwords map[string]string) *Service {
	s := New(new(acl.Directory), oneToken{}, nil)
	s.directory.Set(snapshotOf(passwords))
	return s
}

// attempt is a client. Its optional fields vary the SCRAM messages.
type attempt struct {
	user, password string
	authzid        string
	extensions     string
	noncePrefix    string
}

func (a attempt) run(ctx context.Context, s *Service, m Mechanism) (*Identity, error) {
	e := must(s.Begin(m, testFrom))
	if m == Plain {
		result, err := e.Step(ctx, []byte(a.authzid+"\x00"+a.user+"\x00"+a.password))
		return result.Identity, err
	}
	header, first := "n,,", "n="+strings.NewReplacer("=", "=3D", ",", "=2C").Replace(a.user)+",r=mine"+a.extensions
	if a.authzid != "" {
		header = "n,a=" + a.authzid + ","
	}
	challenge, err := e.Step(ctx, []byte(header+first))
	if err != nil {
		return nil, fmt.Errorf("first round: %w", err)
	}
	fields, mechanism := strings.Split(string(challenge.Reply), ","), e.scram.credential.id.Mechanism
	keys, proof := derive(mechanism, a.password, must(base64.StdEncoding.DecodeString(fields[1][2:])), must(strconv.Atoi(fields[2][2:])))
	final := "c=biws,r=" + a.noncePrefix + fields[0][2:]
	signed := first + "," + string(challenge.Reply) + "," + final
	subtle.XORBytes(proof, proof, keyedHash(hashOf(mechanism), keys.StoredKey, signed))
	result, err := e.Step(ctx, []byte(final+",p="+base64.StdEncoding.EncodeToString(proof)))
	if err == nil && string(result.Reply) != "v="+base64.StdEncoding.EncodeToString(keyedHash(hashOf(mechanism), keys.ServerKey, signed)) {
		return nil, errors.New("wrong server signature")
	}
	return result.Identity, err
}

func TestAnyNameAndPassword(t *testing.T) {
	t.Parallel()
	// SASLprep would change or refuse most of these passwords.
	users := map[string]string{"a,b=2C": " a,b= ", "zoë": "I\u00adX\u00a0\u2168", "用户": "\x07\t\n", "with space": "\u0627" + "1🔑"}
	s := serviceOf(users)
	for _, m := range s.Mechanisms() {
		for user, password := range users {
			if id, err := (attempt{user: user, password: password}).run(t.Context(), s, m); err != nil || id.Principal != "User:"+user || id.Token != "" {
				t.Errorf("%s as %q: %+v, %v", m, user, id, err)
			}
			_, wrong := attempt{user: user, password: password + "x"}.run(t.Context(), s, m)
			_, unknown := attempt{user: user + "x", password: password}.run(t.Context(), s, m)
			if wrong == nil || unknown == nil || wrong.Error() != unknown.Error() {
				t.Errorf("%s: a wrong password got %v, and an unknown user %v", m, wrong, unknown)
			}
		}
	}
}

func TestRefusedPlainLoginNamesThePasswordBeforeTheToken(t *testing.T) {
	t.Parallel()
	_, err := attempt{user: "alice", password: "wrong"}.run(t.Context(), serviceOf(map[string]string{"alice": "secret"}), Plain)
	if before, _, found := strings.Cut(fmt.Sprint(err), "unknown token"); !found || !strings.Contains(before, "password") {
		t.Errorf("a wrong password got %v", err)
	}
}

func TestSCRAMVariants(t *testing.T) {
	t.Parallel()
	s := serviceOf(map[string]string{"alice": "secret"})
	for a, want := range map[attempt]error{
		{password: "secret", noncePrefix: "mine"}:                nil,
		{password: "wrong", noncePrefix: "mine"}:                 errCredentials,
		{password: "secret", noncePrefix: "other"}:               errCredentials,
		{password: "secret", authzid: "alice"}:                   nil,
		{password: "wrong", authzid: "alice"}:                    errCredentials,
		{password: "secret", authzid: "bob"}:                     errOtherIdentity,
		{password: "secret", extensions: ",tokenauth=false"}:     nil,
		{password: "secret", extensions: ",a=b,tokenauth=TRUE"}:  errDelegationToken,
		{extensions: ",a=" + strings.Repeat("b", maxSCRAMBytes)}: errMalformedSCRAM,
	} {
		a.user = "alice"
		if _, err := a.run(t.Context(), s, SCRAM512); !errors.Is(err, want) {
			t.Errorf("%.20v: got %v, want %v", a, err, want)
		}
	}
}

func TestOnlyUnverifiedPasswordsQueue(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		s := serviceOf(map[string]string{"alice": "secret", "bob": "secret"})
		alice, bob := attempt{user: "alice", password: "secret"}, attempt{user: "bob", password: "secret"}
		must(alice.run(t.Context(), s, Plain))
		for free := true; free; {
			free = s.passwords.cores.TryAcquire(1)
		}
		must(alice.run(t.Context(), s, Plain))
		must(bob.run(t.Context(), s, SCRAM256))
		must(attempt{user: "alice", password: testToken}.run(t.Context(), s, Plain))
		for _, a := range []attempt{bob, {user: "alice", password: "wrong"}, {user: "nobody", password: "wrong"}} {
			ctx, cancel := context.WithTimeout(t.Context(), time.Second)
			if _, err := a.run(ctx, s, Plain); !errors.Is(err, ErrUnavailable) {
				t.Errorf("%v: %v", a, err)
			}
			cancel()
		}
	})
}

func TestRevocation(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		users := map[string]string{"kept": "old", "changed": "old", "deleted": "old", "left": "old"}
		s, revoked := serviceOf(users), map[string]int{}
		go s.Run(t.Context())
		for user := range users {
			id := must(attempt{user: user, password: "old"}.run(t.Context(), s, Plain))
			stop, _, err := s.Admit(*id, testFrom, func() { revoked[user]++ }, func() { revoked[user+", gracefully"]++ })
			must(0, err)
			if user == "left" {
				stop()
			}
		}
		stale := attempt{user: "changed", password: "old"}
		late := must(stale.run(t.Context(), s, SCRAM256))
		s.directory.Set(nil)
		for _, m := range s.Mechanisms() {
			if _, err := stale.run(t.Context(), s, m); !errors.Is(err, ErrUnavailable) {
				t.Errorf("%s without a directory: %v", m, err)
			}
		}
		s.directory.Set(snapshotOf(map[string]string{"kept": "old", "changed": "new"}))
		if _, err := stale.run(t.Context(), s, Plain); err == nil {
			t.Error("the cached password still works")
		}
		synctest.Wait()
		if !maps.Equal(revoked, map[string]int{"changed, gracefully": 1, "deleted": 1}) || len(s.passwords.verified) != 1 {
			t.Errorf("revoked %v, and %d passwords are cached", revoked, len(s.passwords.verified))
		}
		if _, _, err := s.Admit(*late, testFrom, nil, nil); !errors.Is(err, ErrUnavailable) {
			t.Errorf("a login that overlapped the change: %v", err)
		}
	})
}

func TestDecoysResembleUsers(t *testing.T) {
	t.Parallel()
	id := func(n int) acl.CredentialID { return acl.CredentialID{User: strconv.Itoa(n), Mechanism: acl.SHA512} }
	for salt, resembles := range map[string]func([]byte) bool{
		javaSalt:                       regexp.MustCompile(`^(1[0-9a-z]{25}|[1-9a-z][0-9a-z]{21,24})$`).Match,
		"0123456789abcdef01234567":     regexp.MustCompile(`^[0-9a-f]{24}$`).Match,
		"q83v+RI0VniQq83vEjRWeA==":     regexp.MustCompile(`^[0-9a-zA-Z+/]{22}==$`).Match,
		strings.Repeat("\xff\x01", 32): func(salt []byte) bool { return len(salt) == 64 && len(bytes.Trim(salt, printable)) > 0 },
	} {
		stored := acl.Credential{Iterations: 8192, Salt: []byte(salt)}
		users := map[acl.CredentialID]acl.Credential{id(-1): stored}
		before := newDecoys(&acl.Snapshot{Credentials: users, DecoyKey: []byte("key")})
		users[id(-2)] = stored
		after := newDecoys(&acl.Snapshot{Credentials: users, DecoyKey: []byte("key")})
		elsewhere := newDecoys(&acl.Snapshot{Credentials: users, DecoyKey: []byte("other")})
		seen := map[string]bool{}
		for n := range 50 {
			decoy := before.credential(id(n))
			if decoy.Iterations != 8192 || !resembles(decoy.Salt) {
				t.Errorf("the decoy for %q has salt %q and %d iterations", salt, decoy.Salt, decoy.Iterations)
			}
			if !bytes.Equal(decoy.Salt, after.credential(id(n)).Salt) {
				t.Error("adding a user changed a decoy")
			}
			seen[string(decoy.Salt)], seen[string(elsewhere.credential(id(n)).Salt)] = true, true
		}
		if len(seen) != 100 {
			t.Errorf("50 names and 2 keys gave %d salts", len(seen))
		}
	}
}

// FuzzExchange checks that no message logs in without the password, or is quoted in an error.
func FuzzExchange(f *testing.F) {
	f.Add("n,,n=alice,r=SECRET", "c=biws,r=SECRETNONCE,p="+base64.StdEncoding.EncodeToString(make([]byte, 32)))
	f.Add("n,a=SECRET,n=SECRET,r=x,a=b", "SECRET,,")
	f.Add("n,,n=SECRET=,r=x", "")
	f.Add("\x00SECRET\x00SECRET", "")
	s := serviceOf(map[string]string{"alice": "not in the corpus"})
	f.Fuzz(func(t *testing.T, first, final string) {
		styleOf(acl.Credential{Salt: []byte(first)}).salt([]byte(final))
		for _, m := range s.Mechanisms() {
			e := must(s.Begin(m, testFrom))
			result, err := e.Step(t.Context(), []byte(first))
			if err == nil && result.Identity == nil {
				result, err = e.Step(t.Context(), []byte(strings.Replace(final, "NONCE", e.scram.nonce, 1)))
			}
			if err == nil && result.Identity.Token != testToken {
				t.Fatalf("%s admitted %+v", m, result.Identity)
			}
			if shown := fmt.Sprint(err, e.KnownUser()); strings.Contains(shown, "SECRET") {
				t.Fatalf("%s quotes the client: %s", m, shown)
			}
		}
	})
}
