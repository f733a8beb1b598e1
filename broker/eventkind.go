package broker

// EventKind names the type of an event; package event has the types.
type EventKind string
