// Package agentcmd has the commands that run or ask the agent of this host: agent, and `node wait-ready`.
package agentcmd
