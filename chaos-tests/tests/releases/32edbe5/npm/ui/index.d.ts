export { Avatar } from "./avatar.js";
export { Chat } from "./chat.js";
export { wipeChat } from "./client.js";
export { Composer } from "./composer/composer.js";
export { Conversation, Thread } from "./conversation/conversation.js";
export { Dialog } from "./dialog.js";
export { Inbox } from "./inbox/inbox.js";
export { Search } from "./inbox/search.js";
export { ChatProvider } from "./provider.js";
export type { Texts } from "./texts.js";
export type { ChatAction, ChatOptions, ChatProps, Person, Place, RoomDescription, Slots } from "./types.js";
//# sourceMappingURL=index.d.ts.map