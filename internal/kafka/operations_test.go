package kafka

import (
	"math"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// kafka-python's admin client asks for the authorized operations in every call, and fails without them.
func TestAuthorizedOperations(t *testing.T) {
	t.Parallel()
	token, entry := newToken("app", "append,read")
	tokens, _ := openTokens(t, entry)
	c := startServer(t, testOptions{tokens: tokens, Options: Options{AuthTimeout: patience}}).dialAs(t, token)
	c.createTopic("t")
	m := roundTrip[*kmsg.MetadataResponse](c, &kmsg.MetadataRequest{
		Version: 9, IncludeClusterAuthorizedOperations: true, IncludeTopicAuthorizedOperations: true,
		Topics: []kmsg.MetadataRequestTopic{{Topic: new("t")}, {Topic: new("missing")}},
	})
	g := roundTrip[*kmsg.DescribeGroupsResponse](c, &kmsg.DescribeGroupsRequest{Version: 5, Groups: []string{"g"}, IncludeAuthorizedOperations: true})
	for name, r := range map[string]struct {
		got  int32
		want operations
	}{
		"the cluster":     {m.AuthorizedOperations, clusterOperations},
		"a topic":         {m.Topics[0].AuthorizedOperations, opRead | opWrite | opCreate | opDescribe | opDescribeConfigs},
		"a missing topic": {m.Topics[1].AuthorizedOperations, opRead | opWrite | opCreate | opDescribe | opDescribeConfigs},
		"a group":         {g.Groups[0].AuthorizedOperations, opRead | opDescribe},
		"not requested":   {c.metadata(9, false, "t").Topics[0].AuthorizedOperations, math.MinInt32},
	} {
		if operations(r.got) != r.want {
			t.Errorf("%s: got the operations %#x, want %#x", name, r.got, r.want)
		}
	}
}
