package oauth

import (
	"errors"
	"strings"
)

const (
	separator = "\x01"
	// maxMessageBytes bounds the work of one login, and fits a token that lists hundreds of groups.
	maxMessageBytes = 64 << 10
)

var (
	errMessage  = errors.New("the OAUTHBEARER message does not follow RFC 7628; check the client's SASL settings")
	errTooLarge = errors.New("the OAUTHBEARER message exceeds 64 KiB; request a token with fewer claims")
)

// message is a client's initial response, from section 3.1 of RFC 7628.
type message struct {
	authorizationID string // optional
	token           string
}

// parseMessage ignores extensions, as the RFC requires for unknown ones.
func parseMessage(raw []byte) (message, error) {
	if len(raw) > maxMessageBytes {
		return message{}, errTooLarge
	}
	header, body, _ := strings.Cut(string(raw), ","+separator)
	pairs, terminated := strings.CutSuffix(body, separator+separator)
	if !terminated {
		return message{}, errMessage
	}
	id, err := parseHeader(header)
	if err != nil {
		return message{}, err
	}
	token, err := findToken(pairs)
	if err != nil {
		return message{}, err
	}
	return message{authorizationID: id, token: token}, nil
}

// parseHeader returns the authorization ID of a GS2 header without its last comma.
func parseHeader(header string) (string, error) {
	binding, field, found := strings.Cut(header, ",")
	unbound := binding == "n" || binding == "y"
	if !found || !unbound {
		return "", errMessage
	}
	if field == "" {
		return "", nil
	}
	id, found := strings.CutPrefix(field, "a=")
	validEscapes := strings.Count(id, "=") == strings.Count(id, "=2C")+strings.Count(id, "=3D")
	if !found || !validEscapes || strings.ContainsAny(id, ",\x00") {
		return "", errMessage
	}
	return strings.NewReplacer("=2C", ",", "=3D", "=").Replace(id), nil
}

// findToken returns the bearer token of the only "auth" pair.
func findToken(pairs string) (string, error) {
	var values []string
	for pair := range strings.SplitSeq(pairs, separator) {
		key, value, found := strings.Cut(pair, "=")
		if !found || key == "" {
			return "", errMessage
		}
		if key == "auth" {
			values = append(values, value)
		}
	}
	if len(values) != 1 {
		return "", errMessage
	}
	words := strings.Fields(values[0])
	if len(words) != 2 || !strings.EqualFold(words[0], "Bearer") {
		return "", errMessage
	}
	return words[1], nil
}
