package term

// The person's console, wherever standard input and output go.
const ttyInput, ttyOutput = "CONIN$", "CONOUT$"
