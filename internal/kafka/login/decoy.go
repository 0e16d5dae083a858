package login

import (
	"bytes"
	"crypto/sha256"
	"crypto/sha3"
	"encoding/binary"
	"fmt"
	"math/big"
	"slices"
	"strings"
	"sync"

	"github.com/strandline/strandline/internal/kafka/stored/acl"
)

// decoys makes up credentials for unknown users, because SCRAM shows a salt and an iteration count
// to anyone who names a user.
//
// Admin clients choose both, each in its own style. A decoy copies the style of a real user, who is
// chosen by consistent hashing. It is the same on every writer, and changes only if a user of another
// style becomes its model, which looks like a change of password.
type decoys struct {
	snapshot *acl.Snapshot
	rings    map[acl.Mechanism][]model // sorted by position
}

type model struct {
	position []byte
	style    style
}

// decoyCache has the decoys of the snapshot that was last used.
type decoyCache struct {
	mu   sync.Mutex
	last *decoys
}

func (c *decoyCache) of(snapshot *acl.Snapshot) *decoys {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.last == nil || c.last.snapshot != snapshot {
		c.last = newDecoys(snapshot)
	}
	return c.last
}

func newDecoys(snapshot *acl.Snapshot) *decoys {
	d := &decoys{snapshot: snapshot, rings: map[acl.Mechanism][]model{}}
	for id, stored := range snapshot.Credentials {
		d.rings[id.Mechanism] = append(d.rings[id.Mechanism], model{d.position(id.User), styleOf(stored)})
	}
	for _, ring := range d.rings {
		slices.SortFunc(ring, byPosition)
	}
	return d
}

func byPosition(a, b model) int { return bytes.Compare(a.position, b.position) }

func (d *decoys) position(user string) []byte {
	return keyedHash(sha256.New, d.snapshot.DecoyKey, user)
}

// credential returns a decoy. Writers of different versions must agree, so the derivation cannot change.
func (d *decoys) credential(id acl.CredentialID) acl.Credential {
	position, s := d.position(id.User), style{iterations: defaultIterations, java: true}
	if ring := d.rings[id.Mechanism]; len(ring) > 0 {
		i, _ := slices.BinarySearchFunc(ring, model{position: position}, byPosition)
		s = ring[i%len(ring)].style
	}
	seed := fmt.Appendf(position, "%d %d %d %s", id.Mechanism, s.iterations, s.length, s.alphabet)
	noKey := make([]byte, hashOf(id.Mechanism)().Size())
	return acl.Credential{Iterations: s.iterations, Salt: s.salt(seed), StoredKey: noKey, ServerKey: noKey}
}

// style is what a credential has in common with others from the same admin client.
type style struct {
	iterations int32
	// java means that the salt is a random number in base 36, whose length varies. The other fields are then zero.
	java     bool
	alphabet string // empty for any bytes
	length   int
	padding  int // of base64, after length characters
}

const (
	defaultIterations = 4096 // as in kafka-configs
	javaSaltBits      = 130
	// minJavaSaltBits is missed by one in a million of Java's salts.
	minJavaSaltBits = javaSaltBits - 20

	digits       = "0123456789"
	lowercase    = "abcdefghijklmnopqrstuvwxyz"
	uppercase    = "ABCDEFGHIJKLMNOPQRSTUVWXYZ"
	alphanumeric = digits + lowercase + uppercase
	printable    = alphanumeric + " !\"#$%&'()*+,-./:;<=>?@[\\]^_`{|}~"
)

func styleOf(c acl.Credential) style {
	if isJavaSalt(string(c.Salt)) {
		return style{iterations: c.Iterations, java: true}
	}
	text := strings.TrimRight(string(c.Salt), "=")
	for _, alphabet := range []string{
		digits + "abcdef", digits + "ABCDEF", uppercase + "234567", digits + lowercase,
		alphanumeric, alphanumeric + "+/", alphanumeric + "-_", printable,
	} {
		if strings.Trim(text, alphabet) == "" {
			return style{iterations: c.Iterations, alphabet: alphabet, length: len(text), padding: len(c.Salt) - len(text)}
		}
	}
	return style{iterations: c.Iterations, length: len(c.Salt)}
}

func isJavaSalt(salt string) bool {
	isHex := strings.Trim(salt, digits+"abcdef") == ""
	if isHex || strings.Trim(salt, digits+lowercase) != "" {
		return false
	}
	n, ok := new(big.Int).SetString(salt, 36)
	return ok && minJavaSaltBits <= n.BitLen() && n.BitLen() <= javaSaltBits
}

func (s style) salt(seed []byte) []byte {
	if s.java {
		const size = javaSaltBits/8 + 1
		n := new(big.Int).SetBytes(sha3.SumSHAKE256(seed, size))
		return n.Rsh(n, 8*size-javaSaltBits).Append(nil, 36)
	}
	if s.alphabet == "" {
		return sha3.SumSHAKE256(seed, s.length)
	}
	random, salt := sha3.SumSHAKE256(seed, 2*s.length), bytes.Repeat([]byte("="), s.length+s.padding)
	for i := range s.length {
		salt[i] = s.alphabet[int(binary.BigEndian.Uint16(random[2*i:]))%len(s.alphabet)]
	}
	return salt
}
