// Package lyingbrokers runs seeded histories in which compromised brokers attack a real host, and checks the host
// against the model in broker/brokertest/model. TestLyingBrokersCannotMakeHostGrantMoreThanModelAllows in pam/agent
// supplies the agent.
//
// Users, stewards, operators, custodians and identity providers sign messages. The brokers have their own keys and
// everything that was ever signed, and they replay, withhold, reorder, fork, splice and forge it. Meanwhile the host
// restarts and reboots, its clock jumps, and its state files get damaged. After most steps, the simulation tries a
// random selection of logins and sudo runs. It looks for these failures:
//
//   - the host allows a login or a sudo run that the model refuses;
//   - a session, timer or sudo rule outlasts its grant;
//   - a login under a command's grant gets a different command, or starts its command twice;
//   - access that the host has seen revoked, blocked, stopped or expired works again;
//   - after an honest delivery, the host refuses a valid grant, unless it has a reason that the model does not know,
//     such as a damaged state file.
//
// The ledger, the state directory, the agent's loop and its answers are real, and sessions are real processes in real
// cgroups. The clocks, systemd's timers, pim-keyfetch and the writing and reading of sudo's rules are simulated. The
// simulation does not cover adding users to Unix groups, creating accounts or recording sessions.
//
// Read history.go and plots.go first (what happens), then expect.go, attempts.go and logins.go (what is checked).
package lyingbrokers
