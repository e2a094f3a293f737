export { stderrColors, stdoutColors } from './colors.ts'
export { bold, cyan, dim, green, printLine, printLines, printStderr, red, yellow } from './lines.ts'
