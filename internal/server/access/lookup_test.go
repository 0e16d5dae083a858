package access

import "testing"

func TestNewTokenWorksBeforeTheWatcherLoadsIt(t *testing.T) {
	t.Parallel()
	create := func(name string) (token, line string) {
		token = NewToken()
		e, err := NewEntry(name, Read, token)
		if err != nil {
			t.Fatal(err)
		}
		return token, e.Line()
	}
	old, oldLine := create("old")
	added, addedLine := create("added")
	forKafka, kafkaLine := create("kafka")
	r := reloadedByHand(t, oldLine)
	want := func(token string, want verdict) {
		t.Helper()
		if got, _ := r.decideToken(Read, token); got != want {
			t.Errorf("the verdict is %d, want %d", got, want)
		}
	}

	r.write(t, addedLine) // as if the rest were not written yet
	want(NewToken(), unknown)
	want(old, granted)

	r.write(t, addedLine, oldLine)
	want(NewToken(), unknown)
	want(added, granted)
	want(NewToken(), unknown)
	if n := r.Stats().Reloads; n != 1 {
		t.Errorf("%d reloads, want 1", n)
	}

	r.write(t, kafkaLine)
	if !r.Lists(forKafka) {
		t.Error("a Kafka login does not find the new token")
	}
	want(added, unknown)
}
