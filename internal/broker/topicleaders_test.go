package broker

import (
	"fmt"
	"testing"
)

// With a larger ID, librdkafka reports a corrupt cluster ID, and confluent-kafka crashes on it.
func TestBrokerIDStartsWithZeroByte(t *testing.T) {
	t.Parallel()
	for i := range 100 {
		if at, err := endpointAt(fmt.Sprintf("writer-%d:9092", i)); err != nil || at.ID>>24 != 0 {
			t.Fatalf("writer %d has the ID %#x: %v", i, at.ID, err)
		}
	}
}
