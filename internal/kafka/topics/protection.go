package topics

import (
	"context"
	"sync"

	"github.com/strandline/strandline/internal/streams/streamops"
)

const protectionConfig = streamops.ProtectionConfig

func (o overrides) protects() bool { return streamops.Protects(o) }

// keptOnReplace returns what outlasts a request that replaces all configs. A tool that does not know
// the protection must not turn it off by omitting it.
func (o overrides) keptOnReplace() overrides {
	if !o.protects() {
		return overrides{}
	}
	return overrides{protectionConfig: o[protectionConfig]}
}

func (r Definition) protection(name string) streamops.TopicProtection {
	return streamops.TopicProtection{Name: name, Defaults: r.defaults, Own: r.Own, Deleting: r.Deleting}
}

// protectionReader reads the protection on its first call, so all parts of a request share one query.
type protectionReader func() (streamops.Protection, error)

func (s *Service) newProtectionReader(ctx context.Context) protectionReader {
	return sync.OnceValues(func() (streamops.Protection, error) { return streamops.ReadProtection(ctx, s.broker.State()) })
}
