package kafkaclients

import "github.com/twmb/franz-go/pkg/kmsg"

var clusterSteps = []step{apiVersions, describeCluster, findCoordinator, authenticate, acls, acls, quotas, listConfigResources}

func apiVersions(s *session) {
	s.ask(&kmsg.ApiVersionsRequest{ClientSoftwareName: "judge", ClientSoftwareVersion: "1"})
}

func describeCluster(s *session) {
	s.ask(&kmsg.DescribeClusterRequest{IncludeClusterAuthorizedOperations: s.coin(), EndpointType: mostly[int8](s, 1, 0, 2), IncludeFencedBrokers: s.coin()})
}

func findCoordinator(s *session) {
	s.ask(&kmsg.FindCoordinatorRequest{CoordinatorType: pick[int8](s, 0, 1), CoordinatorKey: s.group(), CoordinatorKeys: some(s.group)})
}

func listConfigResources(s *session) {
	s.ask(&kmsg.ListConfigResourcesRequest{ResourceTypes: some(func() int8 { return pick[int8](s, 2, 4, 8, 16, 3) })})
}

// authenticate uses a connection of its own.
func authenticate(s *session) {
	usual := s.conn
	s.conn = s.dial()
	defer func() { _, s.conn = s.conn.Close(), usual }()
	handshake := &kmsg.SASLHandshakeRequest{Version: pick[int16](s, 0, 1, 1), Mechanism: mostly(s, "PLAIN", "GSSAPI")}
	if s.send(handshake).(*kmsg.SASLHandshakeResponse).ErrorCode == 0 && handshake.Version > 0 {
		message := mostly(s, "", user, "another") + "\x00" + mostly(s, user, "") + "\x00" + mostly(s, s.broker.password, "wrong", "", "\x00")
		s.ask(&kmsg.SASLAuthenticateRequest{SASLAuthBytes: []byte(message)})
	}
}

// acls uses only the session's own topics, because other scripts change ACLs at the same time.
func acls(s *session) {
	b := bystanderACL(s.topic())
	s.ask(pick[kmsg.Request](s, &kmsg.CreateACLsRequest{Creations: []binding{b}}, &kmsg.DeleteACLsRequest{Filters: []aclFilter{filterFor(b)}}))
}

func quotas(s *session) {
	s.ask(pick[kmsg.Request](s, &kmsg.DescribeClientQuotasRequest{}, &kmsg.AlterClientQuotasRequest{ValidateOnly: true, Entries: []kmsg.AlterClientQuotasRequestEntry{{
		Entity: []kmsg.AlterClientQuotasRequestEntryEntity{{Type: "client-id", Name: &s.prefix}},
		Ops:    []kmsg.AlterClientQuotasRequestEntryOp{{Key: "producer_byte_rate", Value: 1000}},
	}}}))
}
