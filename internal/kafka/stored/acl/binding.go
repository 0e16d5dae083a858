package acl

// Operation is what a request does to a resource.
type Operation int8

// The operations. All occurs only in bindings.
const (
	All Operation = iota + 2
	Read
	Write
	Create
	Delete
	Alter
	Describe
	ClusterAction
	DescribeConfigs
	AlterConfigs
	IdempotentWrite
	CreateTokens
	DescribeTokens
	TwoPhaseCommit
)

// String returns the name that Kafka's tools use.
func (o Operation) String() string {
	return nameOf(o, All, "All", "Read", "Write", "Create", "Delete", "Alter", "Describe", "ClusterAction",
		"DescribeConfigs", "AlterConfigs", "IdempotentWrite", "CreateTokens", "DescribeTokens", "TwoPhaseCommit")
}

// ResourceType is a kind of resource.
type ResourceType int8

// The resource types. No request uses the last two, but their bindings are stored.
const (
	Topic ResourceType = iota + 2
	Group
	Cluster
	TransactionalID
	DelegationToken
	User
)

// String returns the name that Kafka's tools use.
func (t ResourceType) String() string {
	return nameOf(t, Topic, "Topic", "Group", "Cluster", "TransactionalId", "DelegationToken", "User")
}

// Pattern says how a binding's name selects resources.
type Pattern int8

// The patterns. The literal name Wildcard selects every resource of its type.
const (
	Literal Pattern = iota + 3
	Prefixed
)

// String returns the name that Kafka's tools use.
func (p Pattern) String() string { return nameOf(p, Literal, "Literal", "Prefixed") }

// Permission is a binding's effect. Deny overrides Allow.
type Permission int8

// The permissions.
const (
	Deny Permission = iota + 2
	Allow
)

// String returns the name that Kafka's tools use.
func (p Permission) String() string { return nameOf(p, Deny, "Deny", "Allow") }

func nameOf[E ~int8](value, first E, names ...string) string {
	if value < first || int(value-first) >= len(names) {
		return "Unknown"
	}
	return names[value-first]
}

const (
	// ClusterName is the name of the only resource of type Cluster.
	ClusterName = "kafka-cluster"
	// Wildcard matches every resource name or host.
	Wildcard = "*"
	// UserPrefix starts the name of every authenticated principal.
	UserPrefix = "User:"
	// AnyUser matches every principal.
	AnyUser = UserPrefix + Wildcard
)

// Resource is a topic, group or other thing that ACLs protect.
type Resource struct {
	Type ResourceType
	Name string
}

// Principal is a client that authenticated without a token. The zero value is no principal.
type Principal struct {
	Name string // such as "User:alice"
	Host string // the client's IP address
}

// Binding is one ACL.
type Binding struct {
	Resource   Resource
	Pattern    Pattern
	Principal  string
	Host       string
	Operation  Operation
	Permission Permission
}
