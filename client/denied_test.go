package client

import (
	"context"
	"errors"
	"net/http"
	"testing"
	"testing/synctest"
	"time"
)

func TestRefusedBucketKeyIsNotRetried(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		n := &hosts{}
		n.set("a", answering(http.StatusServiceUnavailable, nil, `{"status":503,"code":"store-denied","title":"t"}`))
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		_, err := collect(ctx, n.client(t, Config{URL: "http://a"}), ReadOptions{Follow: true}, 1)
		if p, ok := errors.AsType[*Problem](err); !ok || p.Code != codeStoreDenied || errors.Is(err, ErrUnavailable) || ctx.Err() != nil {
			t.Errorf("error %v, context %v", err, ctx.Err())
		}
	})
}
