package kafkaclient

import "testing"

func TestDigestSeparatesFields(t *testing.T) {
	if digestOf(nil) == digestOf([]byte{}) || digestOf([]byte("ab"), []byte("c")) == digestOf([]byte("a"), []byte("bc")) {
		t.Error("different fields have the same digest")
	}
}
