package namespace

import (
	"crypto/sha256"
	"encoding/base64"
	"strconv"
	"strings"
)

// The batches of a request to many streams share one entry of their shard's producer table. The
// producer of such a batch is the request's name, followed by its own without the namespace.
const (
	requestMark = "~r"
	requestEnd  = "~/"
	// RequestLength is the length of a request's name after its namespace.
	RequestLength = len(requestMark) + 16 + len(requestEnd)
)

// Request returns the name of the request with a key. 96 bits are enough to tell millions apart.
func Request(namespace, key string) string {
	sum := sha256.Sum256([]byte(key))
	var text [16]byte
	base64.RawURLEncoding.Encode(text[:], sum[:12])
	return namespace + requestMark + string(text[:]) + requestEnd
}

// RequestOf returns the request with which a stored producer name begins, or "" if there is none.
func RequestOf(producer string) string {
	namespace, name := Split(producer)
	if len(name) < RequestLength || !strings.HasPrefix(name, requestMark) || !strings.HasSuffix(name[:RequestLength], requestEnd) {
		return ""
	}
	return producer[:len(namespace)+RequestLength]
}

// InRequest returns the name that a batch has when it shares its request's entry. Both are in one namespace.
func InRequest(request, producer string) string {
	_, name := Split(producer)
	return request + name
}

// WithoutRequest is the inverse of InRequest. It leaves any other name unchanged.
func WithoutRequest(producer string) string {
	request := RequestOf(producer)
	if request == "" {
		return producer
	}
	return request[:len(request)-RequestLength] + producer[len(request):]
}

// Entry returns the name under which a shard remembers a batch with this producer.
func Entry(producer string) string {
	if request := RequestOf(producer); request != "" {
		return request
	}
	return producer
}

// oneTimeMark is part of the HTTP API. It separates a request from the rest of a producer's name.
const oneTimeMark = "~once~"

// OneTimeProducer returns the name that a client gives to the nth append of a request, as its only one.
func OneTimeProducer(request string, n int) string {
	return request + oneTimeMark + strconv.FormatInt(int64(n), 36)
}

// OneTimeRequest returns the request of a OneTimeProducer, or "" for any other name.
func OneTimeRequest(producer string) string {
	request, _, found := strings.Cut(producer, oneTimeMark)
	if !found {
		return ""
	}
	return request
}
