package broker

import (
	"fmt"
	"strings"
	"testing"
)

func TestDeleteThatAwaitedATakeoverAdvisesOneRetry(t *testing.T) {
	waited := &UnreachableError{Cause: fmt.Errorf("%w: %s", ErrAwaitsTakeover, holder{owner: "http://a.invalid"}.obstacle()), Undelivered: true}
	for _, err := range []error{waited, offerForce(waited)} {
		if text := err.Error(); strings.Count(text, "retry") != 1 || !strings.HasSuffix(text, "see strandline status") {
			t.Errorf("got %q, want one retry and the status", text)
		}
	}
}
