export const release = '@RELEASE@'
