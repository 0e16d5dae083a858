package groups

import (
	"github.com/strandline/strandline/internal/broker"
	"github.com/strandline/strandline/internal/kafka/stored/acl"
	"github.com/strandline/strandline/internal/server/access"
)

// What the operations on groups need.
var (
	toConsume  = broker.Need{Operation: acl.Read, Scopes: []string{access.Read}}
	toDescribe = broker.Need{Operation: acl.Describe, Scopes: []string{access.View}}
	toList     = broker.Need{Operation: acl.Describe, Cluster: broker.ClusterSuffices, Scopes: []string{access.View}}
	toDelete   = broker.Need{Operation: acl.Delete, Scopes: []string{access.Admin}}
	// A token that may only delete groups must find their coordinators too.
	toFind = broker.Need{Operation: acl.Describe, Scopes: []string{access.View, access.Admin}}

	// No Kafka request has these needs, so they refuse principals.
	viewToken  = broker.Need{Scopes: []string{access.View}}
	adminToken = broker.Need{Scopes: []string{access.Admin}}
)
