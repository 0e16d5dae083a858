package login

import (
	"context"
	"crypto/hmac"
	"crypto/subtle"
	"encoding/base64"
	"errors"
	"slices"
	"strings"

	"github.com/xdg-go/scram"

	"github.com/strandline/strandline/internal/kafka/stored/acl"
)

// maxSCRAMBytes limits a message, because the first is kept until the second arrives.
const maxSCRAMBytes = 4 << 10

// These replace the library's errors, which quote the client's message.
var (
	errMalformedSCRAM  = errors.New("malformed SCRAM message; check the client's sasl.mechanism, and turn off channel binding")
	errCredentials     = errors.New("invalid credentials; check the user name and password, and that the user has a credential for this SASL mechanism")
	errOtherIdentity   = errors.New("the authorization identity differs from the user name; leave it empty")
	errDelegationToken = errors.New("delegation tokens are not supported; remove tokenauth from the client's settings, and log in as a user")
)

// scramChallenge is what the first round of RFC 5802 leaves for the second.
type scramChallenge struct {
	conversation *scram.ServerConversation
	credential   credential
	clientNonce  string
	nonce        string // the client's, followed by the server's
	transcript   string // the part of AuthMessage that is known so far
}

func (e *Exchange) challengeSCRAM(ctx context.Context, message string) (Result, error) {
	snapshot, err := e.service.AwaitDirectory(ctx)
	if err != nil {
		return Result{}, err
	}
	c, mechanism := new(scramChallenge), acl.SHA256
	if e.mechanism == SCRAM512 {
		mechanism = acl.SHA512
	}
	server, err := hashOf(mechanism).NewServer(func(user string) (scram.StoredCredentials, error) {
		c.credential = e.lookUp(snapshot, acl.CredentialID{User: user, Mechanism: mechanism})
		return scram.StoredCredentials{KeyFactors: c.credential.factors(), StoredKey: c.credential.StoredKey, ServerKey: c.credential.ServerKey}, nil
	})
	if err != nil {
		return Result{}, err
	}
	c.conversation = server.NewConversation()
	reply, err := c.conversation.Step(message)
	// The fields are channel binding, authorization identity, user and nonce, then any extensions.
	fields := strings.Split(message, ",")
	if err != nil || len(fields) < 4 {
		return Result{}, errMalformedSCRAM
	}
	if other := c.conversation.AuthzID(); other != "" && other != c.conversation.Username() {
		return Result{}, errOtherIdentity
	}
	if slices.ContainsFunc(fields[4:], func(extension string) bool { return strings.EqualFold(extension, "tokenauth=true") }) {
		return Result{}, errDelegationToken
	}
	c.clientNonce = strings.TrimPrefix(fields[3], "r=")
	c.nonce, _, _ = strings.Cut(strings.TrimPrefix(reply, "r="), ",")
	c.transcript = strings.Join(fields[2:], ",") + "," + reply
	e.scram = c
	return Result{Reply: []byte(reply)}, nil
}

func (e *Exchange) checkSCRAM(message string) (Result, error) {
	c := e.scram
	reply, err := c.conversation.Step(message)
	if err != nil {
		reply, err = c.checkNonstandard(message)
	}
	if err != nil || c.credential.decoy {
		return Result{}, errCredentials
	}
	return Result{Reply: []byte(reply), Identity: c.credential.identity(e.mechanism)}, nil
}

// checkNonstandard verifies two final messages that Kafka 3 accepts and the library refuses.
// librdkafka before 2.6.1 sends its own nonce twice, and some clients leave their authorization
// identity out of the channel binding field. Both proofs cover the server's nonce, so neither can be replayed.
func (c *scramChallenge) checkNonstandard(message string) (reply string, _ error) {
	const start = "c=biws,r=" // biws is "n,," in base64
	signed, encodedProof, _ := strings.Cut(message, ",p=")
	if signed != start+c.clientNonce+c.nonce && signed != start+c.nonce {
		return "", errCredentials
	}
	hash, authMessage := hashOf(c.credential.id.Mechanism), c.transcript+","+signed
	signature := keyedHash(hash, c.credential.StoredKey, authMessage)
	proof, err := base64.StdEncoding.DecodeString(encodedProof)
	if err != nil || len(proof) != len(signature) {
		return "", errCredentials
	}
	clientKey, storedKey := make([]byte, len(proof)), hash()
	subtle.XORBytes(clientKey, proof, signature)
	storedKey.Write(clientKey)
	if !hmac.Equal(storedKey.Sum(nil), c.credential.StoredKey) {
		return "", errCredentials
	}
	return "v=" + base64.StdEncoding.EncodeToString(keyedHash(hash, c.credential.ServerKey, authMessage)), nil
}
