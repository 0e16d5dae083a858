package kafkaclient

import "testing"

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// connectionOf does not connect.
func connectionOf(text string) (Connection, error) {
	s, err := ParseProperties([]byte("bootstrap.servers=a.invalid:1\n" + text))
	if err != nil {
		return Connection{}, err
	}
	return NewConnection(s)
}
