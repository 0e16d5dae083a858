package httpapi

import (
	"fmt"
	"net/http"

	"github.com/strandline/strandline/internal/broker"
)

const (
	idempotencyHeader = "Idempotency-Key"
	maxKeyBytes       = 200
	// producersOfHeader forwards broker.Append.Request to a shard's owner. Older releases ignore it.
	producersOfHeader = "Strandline-Producers-Of"
)

// idempotencyKey is the header's; empty: there is none.
func idempotencyKey(h http.Header) (string, error) {
	given := h[idempotencyHeader]
	if len(given) == 0 {
		return "", nil
	}
	key := given[0]
	ok := len(given) == 1 && key != "" && len(key) <= maxKeyBytes
	for i := 0; ok && i < len(key); i++ {
		ok = ' ' <= key[i] && key[i] <= '~'
	}
	if !ok {
		return "", fmt.Errorf("%w: %s: send one value of 1 to %d printable ASCII characters", broker.ErrInvalid, idempotencyHeader, maxKeyBytes)
	}
	return key, nil
}
