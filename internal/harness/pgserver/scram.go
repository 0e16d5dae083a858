//go:build unix

package pgserver

import (
	"crypto/hmac"
	"crypto/rand"
	"crypto/sha256"
	"encoding/base64"
)

// scramSecret is the stored form of an ASCII password (RFC 5803), with one iteration instead of
// 4,096. Clients repeat the iterations for every connection, and a random password gains nothing from them.
func scramSecret(password string) string {
	mac := func(key []byte, text string) []byte {
		h := hmac.New(sha256.New, key)
		h.Write([]byte(text))
		return h.Sum(nil)
	}
	salt := rand.Text()
	salted := mac([]byte(password), salt+"\x00\x00\x00\x01") // PBKDF2's first block
	stored := sha256.Sum256(mac(salted, "Client Key"))
	encode := base64.StdEncoding.EncodeToString
	return "SCRAM-SHA-256$1:" + encode([]byte(salt)) + "$" + encode(stored[:]) + ":" + encode(mac(salted, "Server Key"))
}
