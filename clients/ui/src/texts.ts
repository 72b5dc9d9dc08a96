/** Everything that the chat says. The option `texts` replaces any of it. */

const counted = (count: number, one: string, many: string): string => `${count} ${count === 1 ? one : many}`;

/** The texts of the first release. Applications have complete objects of them, so this list never changes. */
const REQUIRED = {
  cancel: "Cancel",
  close: "Close",
  discard: "Discard",
  loading: "Loading…",
  retry: "Retry",

  // The inbox and the search
  inbox: "Inbox",
  noConversations: "You have no conversations yet.",
  noConversationMatches: "No conversation matches.",
  moreConversations: "Show more",
  unreadOnly: "Unread",
  unreadMessages: "Unread messages",
  unreadMentions: "Unread mentions",
  unreadReplies: (count: number) => counted(count, "unread reply", "unread replies"),
  muted: "Muted",
  you: "You",
  onlyYou: "Only you",
  search: "Search",
  searching: "Searching…",
  searchOffline: "Searching needs a connection.",
  searchIncomplete: "Some conversations could not be searched.",
  searchOlder: "Search older messages",
  foundMessages: "Found messages",
  foundIn: (title: string) => `in ${title}`,
  noMessageMatches: "No message matches.",

  // A conversation and its threads
  conversation: "Conversation",
  chooseConversation: "Choose a conversation",
  back: "All conversations",
  messages: "Messages",
  start: "This is the start of the conversation.",
  newMessages: "New messages",
  newMessageCount: (count: number) => counted(count, "new message", "new messages"),
  jumpToLatest: "Jump to latest",
  typing: (names: string[]): string =>
    names.length > 2 ? "Several people are typing…" : `${names.join(" and ")} ${names.length > 1 ? "are" : "is"} typing…`,
  notMember: "You are not a member of this conversation",
  conversationDeleted: "This conversation was deleted",
  openSuccessor: "Open the new one of this name",
  restored: "This conversation was restored from a backup. Some recent messages were lost.",
  thread: "Thread",
  closeThread: "Close thread",
  showInConversation: "Show in conversation",
  threadStartMissing: "The first message of this thread is not available.",
  replies: "Replies",
  replyCount: (count: number): string => (count > 0 ? counted(count, "reply", "replies") : "No replies yet"),
  newReplyCount: (count: number) => `${count > 99 ? "99+" : count} new`,
  mentionedInThread: (name: string) => `${name} mentioned you in a thread:`,
  repliedInThread: (name: string) => `${name} replied to an earlier message:`,

  // A message
  edited: "(edited)",
  messageDeleted: "This message was deleted",
  messageUnreadable: "This message cannot be shown",
  messageIncomplete: "This message is incomplete",
  messageMissing: "This message does not exist, or you cannot read it.",
  sent: "Sent",
  seen: "Seen",
  seenBy: (count: number) => `Seen by ${count}`,
  waiting: "Waiting to be sent",
  notSent: (detail: string) => `Not sent: ${detail}`,
  possiblyNotSent: "This message may not have been sent.",
  unsentChange: "a change",
  react: "React",
  replyInThread: "Reply in thread",
  moreActions: "More actions",
  copyLink: "Copy link",
  linkCopied: "The link was copied.",
  linkNotCopied: (address: string) => `The link could not be copied: ${address}`,
  edit: "Edit",
  editMessage: "Edit message",
  save: "Save",
  delete: "Delete",
  confirmDelete: "Delete this message for everybody?",

  // Writing
  writeTo: (title: string) => `Message ${title}`,
  reply: "Reply",
  send: "Send",
  suggestions: "People to mention",
  everybody: "everybody here",
  tooLong: (excess: number, length: number) => `This message is too long: remove ${excess} of its ${length} characters.`,
  readOnly: "You can read this conversation, but not write in it.",
  restricted: (until: string) => `You cannot write here until ${until}.`,
  saving: "Keep this page open: saving on this device…",
  unsaved: "Keep this page open: this device could not save all unsent messages. Closing or reloading may lose them.",

  // Files
  attach: "Attach files",
  dropFiles: "Drop files to attach them",
  filesToSend: "Files to send",
  removeFile: (name: string) => `Remove ${name}`,
  mayKeepLocation: "may reveal its location",
  noFolders: "A folder cannot be attached. Choose its files instead.",
  tooManyFiles: (limit: number) => `A message has at most ${limit} files. The others were left out.`,
  fileTooLarge: (name: string, limit: string) => `${name} is larger than ${limit}.`,
  uploading: "Uploading…",
  uploadRetrying: "Trying again…",
  cancelUpload: "Cancel upload",
  tooLateToCancel: "This message may already be sent. Delete it instead.",
  download: "Download",
  fileUnavailable: "not available",
  fileOffline: "needs a connection",
  cannotShow: "cannot be shown",
  cannotPlay: "cannot be played",

  // The connection, and errors
  offline: "You are offline. Your messages will be sent later.",
  signedOut: "You are signed out. Please sign in again.",
  errorOffline: "There is no connection. Try again when you are online.",
  errorForbidden: "You are not allowed to do this.",
  errorGone: "The conversation or the message no longer exists.",
  errorTooLarge: "This is too large to send.",
  errorNoSpace: "The space for messages is used up.",
  errorTooFast: "That was too much at once. Try again in a moment.",
  errorDeviceFull: "This device has no space for more unsent files. Wait for the uploads, or cancel some.",
  errorOther: "Something went wrong. Please try again.",
};

/** Texts that were added later. */
const OPTIONAL = {
  // The look with bubbles
  originalMissing: "The original message is not available",
  cancelReply: "Cancel reply",
  emoji: "Emoji",
  moreEmoji: "More emoji",
  skinTone: "Change skin tone",
  noEmojiMatches: "No emoji matches.",
  emojiUnavailable: "The emoji could not be loaded.",
  emojiCategories: ["Smileys", "People", "Animals and nature", "Food and drink", "Travel", "Activities", "Objects", "Symbols", "Flags"],
};

export const ENGLISH = { ...REQUIRED, ...OPTIONAL };

export type AllTexts = typeof ENGLISH;
export type Texts = typeof REQUIRED & Partial<typeof OPTIONAL>;
