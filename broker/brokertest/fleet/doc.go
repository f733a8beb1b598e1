// Package fleet simulates many hosts, for tests and benchmarks of brokers.
//
// A simulated host is what a broker can see of an agent: api.Client with a key and a loopback address of its own, the
// agent's pauses between attempts, its proofs of the record, its state every two seconds, and its reports of ends. It
// keeps nothing on disk and opens no window. It connects like an agent that is already running, so it does not first ask
// all brokers whether a clone has its identity.
//
// The hosts run in copies of the test binary: both ends of ten thousand connections are more files than one process may
// open, and what a test measures must not include its hosts. Call RunIfAsked first in TestMain, and then Start.
package fleet
