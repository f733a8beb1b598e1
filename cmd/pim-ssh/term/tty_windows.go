package term

// The user's console, even if stdin and stdout are redirected.
const ttyInput, ttyOutput = "CONIN$", "CONOUT$"
